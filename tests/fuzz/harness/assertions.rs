//! The reports of assertions are read or named as unreadable, and no sentence has a control character.

#![no_main]

#[allow(dead_code, reason = "the target needs only the sentences")]
#[path = "../../../harness/histories/src/assertions.rs"]
mod assertions;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let mut all = assertions::Assertions::default();
    text.lines().for_each(|line| all.read(line, "a program", Default::default()));
    let unreadable = all.unreadable();
    let mut sentences = all.failures().into_iter().map(|(_, it)| &it.text).chain(&unreadable);
    assert!(sentences.all(|it| !it.contains(char::is_control)));
});
