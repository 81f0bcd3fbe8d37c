//! The settings, results and accepted findings of `anatomy search`, which 2bf18f98 was the first to store.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{RELEASES, read, stored};
use crate::real_programs::can_run_python;
use crate::small::{Folder, parse};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/programs");
const WITH_SEARCH: &[&str] = RELEASES.split_at(9).1;

/// The programs, the settings `search.toml`, and one result of a release.
struct Sample {
    folder: Folder,
    result: Value,
}

impl Sample {
    /// The arguments are the names of stored files, without their endings.
    fn new(release: &str, settings: &str, result: &str) -> Self {
        let folder = Folder::new("old-search");
        let shop = Path::new(PROGRAMS).join("shop").read_dir().expect("the shop").flatten();
        let shop = shop.map(|entry| entry.path()).filter(|path| path.is_file());
        for file in shop.chain([Path::new(PROGRAMS).join("it/threads/wallet.py")]) {
            let copy = folder.0.path().join(file.file_name().expect("a name"));
            fs::copy(&file, copy).expect("a copy");
        }
        folder.write("search.toml", &read(stored(&format!("{release}/{settings}.toml"))));
        let result = read(stored(&format!("{release}/search-{result}.json")));
        // The empty line shows whether a new result has replaced this one.
        folder.write("result.json", &format!("{result}\n"));
        Sample { folder, result: parse(&result) }
    }

    /// Checks that a search has the stored verdict and the stored keys. Returns its result.
    #[track_caller]
    fn repeat(&self, options: &[&str]) -> Value {
        let mut command = self.folder.command("search --config search.toml --json result.json");
        for name in ["ANATOMY_SCHEDULES", "ANATOMY_SHARD"] {
            command.env_remove(name);
        }
        let output = command.args(options).output().expect("the program starts");
        let text = self.folder.read("result.json");
        assert!(!text.ends_with("\n\n"), "the old result is still there: {output:?}");
        let new = parse(&text);
        assert_eq!(new["verdict"], self.result["verdict"], "{output:?}");
        assert_has_keys(&new, &self.result);
        new
    }

    /// Checks that the schedule of the stored finding shows that finding again.
    #[track_caller]
    fn replay(&self, options: &[&str]) {
        let old = &self.result["findings"][0];
        let replay = ["--replay", old["schedule"].as_str().expect("a schedule")];
        let new = &self.repeat(&[options, &replay].concat())["findings"][0];
        for key in ["schedule", "faults"] {
            assert_eq!(new[key], old[key], "{new}");
        }
        // The titles of 0.8.0 lack the names of files and tests.
        let [mut words, mut old_words] =
            [new, old].map(|it| it["title"].as_str().expect("a title").split(' '));
        assert!(old_words.all(|old| words.any(|word| word == old)), "{new}");
    }
}

/// Other programs read these results, so no key may vanish or change its type.
fn assert_has_keys(new: &Value, old: &Value) {
    match (new, old) {
        (_, Value::Null) => {}
        (Value::Object(_), Value::Object(old)) => {
            old.iter().for_each(|(key, old)| assert_has_keys(&new[key], old));
        }
        (Value::Array(new), Value::Array(old)) => {
            new.iter().zip(old).for_each(|(new, old)| assert_has_keys(new, old));
        }
        _ => assert_eq!(std::mem::discriminant(new), std::mem::discriminant(old), "{old}: {new}"),
    }
}

fn can_run_suite() -> bool {
    can_run_python() && test_support::requires("curl")
}

#[test]
#[ignore = "slow"]
fn stored_search_settings_give_the_stored_verdicts() {
    for release in WITH_SEARCH.iter().filter(|_| can_run_suite()) {
        Sample::new(release, "search", "passed").repeat(&[]);
        Sample::new(release, "search", "inconclusive").repeat(&["--", "true"]);
        Sample::new(release, "search", "failed").replay(&["--env", "TRAITS=forgets"]);
    }
}

#[test]
#[ignore = "slow"]
fn stored_findings_in_format_3_are_still_accepted() {
    for release in WITH_SEARCH.iter().filter(|_| can_run_suite()) {
        let sample = Sample::new(release, "search", "accepted");
        let accepted = read(stored(release).join("search.accepted.toml"));
        assert!(accepted.contains("format = 3"));
        sample.folder.write("search.accepted.toml", &accepted);
        let new = sample.repeat(&["--env", "TRAITS=forgets"]);
        assert_eq!(new["accepted"][0]["faults"], sample.result["accepted"][0]["faults"]);
        assert_eq!(sample.folder.read("search.accepted.toml"), accepted);
    }
}

#[test]
fn stored_stall_of_a_command_replays_its_finding() {
    for release in WITH_SEARCH.iter().filter(|_| can_run_python()) {
        Sample::new(release, "search-alone", "alone").replay(&[]);
    }
}

#[test]
#[ignore = "slow"]
fn stored_pin_with_installed_servers_still_fails() {
    let has_servers = || ["psql", "redis-server"].into_iter().all(test_support::requires);
    for release in WITH_SEARCH.iter().filter(|_| can_run_python() && has_servers()) {
        let sample = Sample::new(release, "search-servers", "servers");
        let new = sample.repeat(&[]);
        assert_eq!(new["findings"][0]["title"], sample.result["findings"][0]["title"]);
    }
}

#[test]
#[ignore = "slow"]
fn stored_settings_run_the_suite_in_the_image_of_a_compose_service() {
    let images = std::env::var_os("ANATOMY_IMAGES");
    let has_images = || test_support::is_met(images.is_some(), "ANATOMY_IMAGES");
    if !can_run_python() || !test_support::requires("docker-compose") || !has_images() {
        return;
    }
    for release in WITH_SEARCH {
        let sample = Sample::new(release, "search-compose", "compose");
        std::os::unix::fs::symlink(images.as_ref().expect("checked"), sample.folder.path("images"))
            .expect("a link");
        let new = sample.repeat(&[]);
        let coverage = new["coverage"].as_str().expect("a text");
        assert!(coverage.contains("repeated request: 1; excused: 0"), "{coverage}");
    }
}
