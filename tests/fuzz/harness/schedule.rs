//! A fault schedule is refused, or its text replays the same faults.

#![no_main]

use injection::Schedule;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let Ok(schedule) = text.parse::<Schedule>() else { return };
    for injection in &schedule.0 {
        assert!(injection.describe().contains(&injection.moment.object));
    }
    assert_eq!(schedule.to_string().parse(), Ok(schedule));
});
