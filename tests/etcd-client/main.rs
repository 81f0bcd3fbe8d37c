//! Published client crates in `sim()`, with their production constructors.

mod etcd;
mod kubernetes;
mod lock;
mod payments;
mod tls;

/// reqwest enables aws-lc, whose random numbers ignore the seed.
#[allow(deprecated, reason = "the tests need no post-quantum algorithms")]
fn use_ring() {
    _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
}

const fn secs(seconds: u64) -> std::time::Duration {
    std::time::Duration::from_secs(seconds)
}
