//! Internal to anatomy, without a stable API: judges what clients and programs have reported.
//!
//! It knows no server, so that a test of any service can use it.
//!
//! * [`search`] looks for a linearizable order of a [`timeline`], under any sequential specification.
//! * [`model`] gives it a user's model as the specification. `harness-checkers` gives it etcd's.
//! * [`assertions`] reads the output of the SDKs of Antithesis.

pub mod assertions;
pub mod model;
pub mod search;
pub mod states;
pub mod timeline;
