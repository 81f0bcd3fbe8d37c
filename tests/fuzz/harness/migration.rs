//! Of any dbmate migration, an unchanged part runs, and it ends where the part that undoes it starts.

#![no_main]

#[path = "../../../harness/cluster/src/servers/programs/migrations/dbmate.rs"]
mod dbmate;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let Ok(section) = dbmate::section(text) else { return };
    assert!(text.contains(&format!("{}--", section.sql)));
    // A marker inside the section would now be a second one.
    assert_eq!(dbmate::section(&format!("{}-- migrate:down", section.sql)), Ok(section));
});
