//! Runs steps and rules, and executes their actions: faults, and the work of the staff.

pub mod etcd_staff;
pub mod faults;
pub mod runner;
pub mod staff;
