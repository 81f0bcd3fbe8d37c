//! `run`, `replay` and `explain` print one screen, and the long page on request.

use super::claims::scenario;
use super::program::assert_rejected;
use super::small::{Folder, succeed};

/// Returns the arguments of the command on the line with this label.
fn command<'p>(page: &'p str, label: &str) -> Vec<&'p str> {
    let line = page.lines().find(|line| line.trim_start().starts_with(label)).expect(label);
    line.split_whitespace().skip(2).collect()
}

#[test]
#[ignore = "slow"]
fn each_screen_is_short_and_its_commands_work() {
    let (folder, file) = (Folder::new("screen"), scenario("order-herring"));
    let print = |command: &[&str], options: &[&str]| succeed(&[command, options].concat()).0;
    let run = print(&["run", &file], &[]);
    let curve = run.lines().find(|line| line.contains("10 s each")).expect("a curve");

    let replay = command(&run, "replay ");
    let quiet = print(&replay, &["--quiet"]);
    assert!(quiet.starts_with("the same run: digest ") && quiet.lines().count() == 1, "{quiet}");
    let replayed = print(&replay, &[]);
    assert!(run.starts_with(replayed.strip_prefix(&quiet).expect("the digest").trim_start()));
    for option in ["--verbose", "--full-timeline"] {
        assert!(print(&replay, &[option]).contains("── Verdict"), "{option}");
        assert_rejected(&["run", &file, "--quiet", option], &["cannot be used with"]);
    }

    let (explain, cache) = (command(&run, "next "), folder.path("cache"));
    let explained = print(&explain, &["--cache", &cache]);
    assert!(explained.contains("prevents it"), "{explained}");
    for page in [&run, &replayed, &explained] {
        assert!(page.contains(curve) && page.lines().count() <= 24, "{page}");
    }
    assert!(print(&explain, &["--cache", &cache, "--verbose"]).contains("── Counterfactuals"));

    let (report, path) = (command(&explained, "next "), folder.path("report.html"));
    print(report.strip_suffix(&["--open"]).expect("it opens the report"), &["-o", &path]);
    let html = std::fs::read_to_string(path).expect("a report");
    let parts = ["id=\"success\"", "class=\"links\"", "class=\"changes\"", "id=\"replay\""];
    assert!(parts.map(|part| html.find(part).expect(part)).is_sorted());
}
