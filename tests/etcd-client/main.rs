//! Published client crates in `sim()`, with their production constructors.

mod etcd;
mod kubernetes;
mod lock;
mod payments;
mod tls;

/// reqwest's own provider is aws-lc. With both that and kube's ring, rustls would have no default.
fn http_client() -> reqwest::ClientBuilder {
    _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::builder()
}

const fn secs(seconds: u64) -> std::time::Duration {
    std::time::Duration::from_secs(seconds)
}
