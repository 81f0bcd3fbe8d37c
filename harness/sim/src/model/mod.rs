//! Plain data that all other layers share. Nothing here reads the state of a run.

pub(crate) mod exit;
pub mod fault;
pub(crate) mod ids;
pub mod link;
pub(crate) mod machine;
pub mod record;
