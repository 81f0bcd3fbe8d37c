//! A file of accepted findings is refused, or its entries survive writing.

#![no_main]

#[path = "../../../harness/testkit/src/search/report/accepted_file.rs"]
mod accepted_file;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let Ok(entries) = accepted_file::parse(text) else { return };
    assert_eq!(accepted_file::parse(&accepted_file::write(&entries)), Ok(entries));
});
