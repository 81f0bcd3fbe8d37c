//! Of any SQL migration, a beginning runs, and it has no further part that undoes it.

#![no_main]

#[allow(dead_code, reason = "the target needs only the parsers")]
#[path = "../../../harness/cluster/src/servers/programs/migrations.rs"]
mod migrations;

use migrations::{Script, version};

libfuzzer_sys::fuzz_target!(|text: &str| {
    assert!(version(text).len() <= text.len());
    let script = Script::migration(String::new(), text);
    assert!(text.trim_start_matches('\u{feff}').starts_with(&script.text));
    assert_eq!(Script::migration(String::new(), &script.text), script);
});
