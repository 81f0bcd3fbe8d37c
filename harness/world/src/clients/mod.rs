//! The clients of a system without Kubernetes, whose history the checkers read.

pub mod client_calls;
pub mod client_context;
pub mod client_history;
pub mod commands;
pub mod journeys;
pub mod kv;
pub mod lease;
pub mod lock;
pub mod observers;
pub mod printed;
pub mod reader;
pub mod run_checkers;
pub mod session;
pub mod transfer;
pub mod watcher;
