//! A client's line loses its escape sequences, and compacting its JSON keeps the value.

#![no_main]

#[allow(dead_code, reason = "the target only parses")]
#[path = "../../../harness/programs/src/ansi.rs"]
mod ansi;
#[allow(dead_code, reason = "the target only parses")]
#[path = "../../../harness/world/src/clients/printed/json.rs"]
mod json;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let line = ansi::strip(text);
    let line = line.trim();
    assert!(!line.contains('\x1b'));
    if json::is_valid(line) {
        let compact = json::compact(line);
        assert_eq!(json::plain(&compact), json::plain(line));
        if let Ok(value) = serde_json::from_str::<serde_json::Value>(line) {
            assert!(value.as_object().is_none_or(|it| it.len() == json::members(line).len()));
            assert_eq!(serde_json::from_str(&compact).ok(), Some(value));
        }
    }
});
