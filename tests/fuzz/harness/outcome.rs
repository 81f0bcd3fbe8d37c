//! The migration of stored outcomes accepts any message, and only adds data.

#![no_main]

use harness_scenario::Outcome;

const STORED: &str = include_str!("../../../harness/cli/tests/stored/5541c591/answer.json");

libfuzzer_sys::fuzz_target!(|text: &str| {
    let mut stored: serde_json::Value = serde_json::from_str(STORED).expect("JSON");
    stored["timeline"][0]["text"] = text.into();
    let outcome = Outcome::from_json(&stored.to_string()).expect("an outcome");
    assert_eq!(outcome.timeline[0].text, text);
    assert!(text.starts_with(outcome.timeline[0].summary()));
});
