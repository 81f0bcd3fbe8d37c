//! Of any dbmate migration, an unchanged part runs, and it ends where the part that undoes it starts.

#![no_main]

#[path = "../../../harness/cluster/src/servers/programs/migrations/dbmate.rs"]
mod dbmate;

libfuzzer_sys::fuzz_target!(|text: &str| {
    for section in dbmate::sections(text).unwrap_or_default() {
        assert!(text.contains(&format!("{}--", section.sql)));
        // A marker inside the section would now be a second one.
        let alone = dbmate::sections(&format!("{}-- migrate:down", section.sql));
        assert_eq!(alone, Ok(vec![section]));
    }
});
