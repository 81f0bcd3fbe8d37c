//! Fuzzes requests: apply, restart, compare.
#![no_main]

mod common;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    common::requests(data);
});
