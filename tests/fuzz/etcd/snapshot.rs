//! Fuzzes the readers of snapshots and backups.
#![no_main]

mod common;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    common::snapshot(data);
});
