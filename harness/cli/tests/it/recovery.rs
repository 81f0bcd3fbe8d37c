//! `sweep --range` and `fuzz --lasting`.

use super::program::assert_rejected;
use super::small::{Folder, SMALL, parse, succeed};

/// An operator restores the power after the time `reaction`, if the act has not ended by then.
const REPAIR: &str = r#"
[[step]]
act = "quiet"
at = "+2m"
actor = "on-call"
action = "power-on"
on = "member 1"
symptom = "members-silent"

[[number]]
name = "reaction"
default = 0
min = 0
max = 3600

[[number]]
name = "snapshot-count"
default = 100
min = 1
max = 1000
"#;

fn read(path: &str) -> String {
    std::fs::read_to_string(path).expect("a text")
}

#[test]
fn ranges_are_swept_in_shards_merged_resumed_and_reported() {
    let folder = Folder::new("ranges");
    let [file, first, second, all, page, text] =
        ["repair.toml", "0", "1", "all", "page.html", "page.md"].map(|name| folder.path(name));
    std::fs::write(&file, [SMALL, REPAIR].concat()).expect("a file");
    let ranges = ["--range", "reaction=0..3600:3600", "--range", "snapshot-count=50,100"];
    let sweep =
        [&["sweep", &file, "--seeds", "0..2", "--set", "power-loss=on"], &ranges[..]].concat();
    let run = |more: &[&str]| succeed(&[&sweep, more].concat());
    run(&["--shard", "0/3", "--out", &first]);
    run(&["--shard", "1/3", "--out", &second, "--through", "env"]);
    succeed(&["merge", &first, &second, "--out", &all]);
    let (map, messages) = run(&["--out", &all]);
    assert!(messages.contains("the file already has 6 runs"), "{messages}");
    assert_eq!(read(&all).lines().count(), 8);
    assert_eq!(["○ 0/2/0", "● 0/0/2"].map(|cell| map.matches(cell).count()), [2, 2], "{map}");

    // A sweep that is still running can be in the middle of a line.
    let growing = read(&all) + "{\"format\":1,\"se";
    std::fs::write(&all, &growing).expect("a file");
    succeed(&["report", "--run", &file, "--sweep", &all, "-o", &page, "--markdown", &text]);
    assert_eq!(read(&all), growing);
    assert_eq!(read(&page).matches("class=\"collapsed boundary-above\"").count(), 2);
    for text in [map, read(&page), read(&text)] {
        assert!(text.contains("snapshot-count=50: collapse begins between reaction=0 and 3600"));
    }
    assert_rejected(&["report", "--sweep", &all, "-o", &page], &["repair, not monzo-2017"]);
}

#[test]
fn wrong_cells_are_rejected_before_the_file_is_created() {
    let folder = Folder::new("wrong-ranges");
    let out = folder.path("rows");
    for (more, cause) in [
        ("--seeds 0..1 --range workers=3,4 --set Workers=5", "sets the same number"),
        ("--seeds 0..1 --range services=12,2000", "--range: with services=2000: "),
        ("--seeds 0..1 --range workers=3,4 --until never", "error: --until never"),
        ("--seeds 0..500001 --range workers=3,4", "2 cells × 500001 seeds"),
    ] {
        let arguments = ["sweep", "ordinary-day", "--out", &out].into_iter().chain(more.split(' '));
        assert_rejected(&Vec::from_iter(arguments), &[cause]);
    }
    assert!(!folder.0.path().join("rows").exists());
}

/// A watchdog cuts the power of a silent member, so a short fault becomes a lasting outage.
const WATCHDOG: &str = r#"
[[step]]
act = "quiet"
at = "+90s"
actor = "watchdog"
action = "power-off"
on = "member 1"
symptom = "members-silent"
"#;

#[test]
fn lasting_search_reports_only_the_outage_that_outlasts_its_trigger() {
    let folder = Folder::new("lasting");
    let (file, cache) = (folder.path("watchdog.toml"), folder.path("cache"));
    std::fs::write(&file, [SMALL, WATCHDOG].concat()).expect("a file");
    let fuzz = ["fuzz", &file, "--lasting", "--seeds", "0..3", "--budget", "20", "--cache", &cache];
    let finds = || {
        let all = parse(&read(&folder.path("cache/lasting/watchdog.json")));
        let all = all.as_array().expect("a list").iter();
        Vec::from_iter(all.filter(|one| !one["found"].is_null()).cloned())
    };
    let (page, _) = succeed(&fuzz);
    assert!(page.contains("still fail 2 min after the faults end"), "{page}");
    let find = finds().pop().expect(&page);
    assert_eq!(find["found"]["broken"]["lasting"], "partial");
    assert_eq!(find["found"]["troubles"].as_array().map(Vec::len), Some(1));
    let (saved, seed) = (find["file"].as_str().expect("a path"), find["seed"].to_string());
    let outcome = parse(&succeed(&["run", saved, "--seed", &seed, "--json", "-"]).0);
    let last = outcome["phases"].as_array().and_then(|all| all.last()).expect("a phase");
    assert_eq!(last["name"], "total");

    std::fs::write(&file, SMALL).expect("a file");
    let (page, _) = succeed(&fuzz);
    assert!(finds().is_empty(), "{page}");
    assert_rejected(&["fuzz", &file, "--lasting=5m"], &["--lasting: act quiet lasts 5 min"]);
}
