//! Runs the fuzz targets on their seeds, and on each seed with one changed byte. Seeds whose names
//! begin with `find-` are inputs that once failed; all others are valid.

#[path = "../../../tests/fuzz/etcd/common/mod.rs"]
mod targets;

use std::path::Path;

fn check(name: &str, accepts: fn(&[u8]) -> bool) {
    let seeds = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fuzz/etcd/seeds").join(name);
    for seed in std::fs::read_dir(seeds).unwrap().map(Result::unwrap) {
        let mut data = std::fs::read(seed.path()).unwrap();
        let is_find = seed.file_name().to_string_lossy().starts_with("find-");
        assert!(accepts(&data) || is_find, "{seed:?}");
        for at in 0..data.len().min(1000) {
            data[at] ^= 1 << (at % 8);
            accepts(&data);
            data[at] ^= 1 << (at % 8);
        }
    }
}

#[test]
fn log_is_refused_unchanged_or_can_be_continued() {
    check("log", targets::log);
}

#[test]
fn snapshot_is_refused_or_gives_a_usable_state() {
    check("snapshot", targets::snapshot);
}

#[test]
fn requests_give_the_same_state_after_a_restart() {
    check("requests", |data| targets::requests(data) > 1);
}
