//! A schedule for `sim().schedule` is refused, or its text replays the same faults.

#![no_main]

#[allow(dead_code, reason = "the target needs only the text form")]
#[path = "../../../harness/cluster/src/model/inputs.rs"]
mod inputs;
#[allow(dead_code, reason = "the target needs only the words")]
#[path = "../../../harness/cluster/src/model/kinds.rs"]
mod kinds;
#[allow(dead_code, reason = "the target needs only the text form")]
#[path = "../../../harness/cluster/src/model/schedule/mod.rs"]
mod schedule;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let Ok(schedule) = text.parse::<schedule::Schedule>() else { return };
    assert_eq!(schedule.to_string().parse(), Ok(schedule));
});
