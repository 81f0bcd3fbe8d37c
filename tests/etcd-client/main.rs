//! Published client crates in `sim()`, with their production constructors.

mod etcd;
mod kubernetes;
mod lock;
mod payments;
mod tls;

const fn secs(seconds: u64) -> std::time::Duration {
    std::time::Duration::from_secs(seconds)
}
