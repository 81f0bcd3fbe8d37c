//! The failures behind Monzo's outage of 27 October 2017, each reproduced from its mechanism.
//!
//! Run them with `cargo test -p reproductions`. Each file stands alone, so you can copy it into your
//! own crate's `tests` directory.

mod both_bugs;
mod discovery;
mod endpoints_null;
mod grpc_quota;
mod zone_loss;
mod zone_loss_and_null;
