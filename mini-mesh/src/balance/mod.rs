//! Balances the requests of a service over its endpoints.

pub mod accrual;
pub mod budget;
pub mod call;
pub mod endpoint;
pub mod p2c;

pub use budget::RetryBudget;
pub use endpoint::{Endpoint, Failure};
pub use p2c::{Node, P2c};
