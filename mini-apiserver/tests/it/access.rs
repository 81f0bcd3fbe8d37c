//! Tests of users, permissions, tokens and TLS.

mod answers;
mod secure_port;
mod simulated;
