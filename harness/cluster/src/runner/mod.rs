//! The real test process around a run: its variables, its terminal, its threads and its watchdog.

pub(crate) mod activity;
pub(crate) mod settings;
pub(crate) mod stall;
pub(crate) mod terminal;
pub(crate) mod threads;
