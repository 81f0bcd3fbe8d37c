//! Fuzzes the reader of the log.
#![no_main]

mod common;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    common::log(data);
});
