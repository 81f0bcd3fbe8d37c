//! `anatomy test`: an unchanged operator under fault schedules. The library `anatomy` does the work.
//!
//! Exit status: 0 no violation; 1 a violation; 2 wrong usage, or a program that cannot run in virtual time; 128
//! and the number of the signal after SIGHUP, SIGINT or SIGTERM.

pub mod args;
mod build;
pub mod earlier_result;
mod interruption;
mod junit;
mod programs;
pub mod run;
pub mod settings;
mod verdict;
pub mod worker;
