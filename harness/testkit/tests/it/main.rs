//! Tests of the library through its public items.

mod etcd_client;
mod program_checks;
mod program_etcd;
mod program_timeline;
mod programs;
