//! The command line of the program `anatomy`.

pub mod cli;
