//! The client of Kubernetes 1.7's apiserver: etcd's clientv3 3.1.5 with grpc-go 1.0.4. A
//! [`Generation`] selects the differences of an earlier or a later release.
//!
//! It is rebuilt layer by layer, because its bugs were *between* the layers. `api`, `retry`,
//! `watch`, `lease_stream`, `balancer` and [`recipes`] are clientv3; `conn`, `addr_conn`,
//! `transport`, `quota` and `pool` are grpc-go.
//!
//! Go can interrupt a goroutine anywhere, a Rust future only at an `.await`. So each race of the
//! original has a scheduling point ([`harness_env::Preemption`]), which delays a call but never
//! fails it.

mod addr_conn;
mod api;
mod balancer;
mod bidi;
mod channel;
mod conn;
mod dialler;
mod error;
mod frame_tap;
mod frames;
mod gate;
mod generation;
mod lease_stream;
mod metrics;
#[cfg(test)]
mod model_check;
mod options;
mod pool;
mod quota;
mod race;
pub mod recipes;
mod retry;
mod transport;
mod watch;

pub use api::{Client, Config};
pub use error::Error;
pub use generation::{Generation, UnknownGeneration};
pub use metrics::PoolState;
pub use options::Options;
pub use race::{Direction, Race};
pub use tonic::Code;
pub use transport::Pings;
pub use watch::WatchStream;
