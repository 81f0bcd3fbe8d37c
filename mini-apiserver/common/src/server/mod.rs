//! The settings, limits and vocabulary of both apiservers.

pub mod config;
pub mod in_flight;
pub mod request;
pub mod respond;
pub mod websocket;
