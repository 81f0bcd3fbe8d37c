//! The machines of a run with their addresses, and the tools that all its parts use.

pub mod api_endpoint;
pub mod http;
pub mod retry;
pub mod standalone;
pub mod topology;
pub mod unit;
pub mod wording;
