//! `run`, `replay` and `explain` print one screen, and the long page on request.

mod figures;

use super::bystanders::etcd_scenario;
use super::cause_graph::words;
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
    let curve = run.lines().find(|line| line.contains('█')).expect("a curve");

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
    let (explained, progress) = succeed(&[&explain[..], &["--cache", &cache]].concat());
    assert!(
        progress.contains("expect about ") && progress.contains("failed  --set power=off"),
        "{progress}"
    );
    assert!(["prevents it", curve].map(|it| explained.find(it).expect(&explained)).is_sorted());
    assert!(explained.contains("terms   lost time: "), "{explained}");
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

#[test]
#[ignore = "slow"]
fn zone_loss_is_total_only_without_a_quorum() {
    let page = words(&["zone-loss-9"]);
    let order = [
        "total from 12:01:30",
        "5 of 9 members left",
        "TOTAL OUTAGE",
        "3 of 9",
        "no quorum",
        "RECOVERED",
    ];
    assert!(order.map(|it| page.find(it).expect(&page)).is_sorted(), "{page}");
}

#[test]
#[ignore = "slow"]
fn run_without_its_rare_event_gives_the_command_that_directs_it() {
    let page = words(&["run", "grpc-quota", "--set", "etcd-client=grpc-1.0.5"]);
    assert!(
        page.contains("the race did not occur") && page.contains("--set race=directed"),
        "{page}"
    );
}

#[test]
fn run_is_the_default_command_and_replay_needs_only_a_seed() {
    let options = ["--seed", "3", "quiet-etcd", "--until", "+5s", "--json=-"];
    let [run, replay] =
        [&[][..], &["replay"]].map(|it| super::small::parse(&succeed(&[it, &options].concat()).0));
    assert!(
        run["seed"] == 3 && run["digest"] == replay["digest"] && replay["same"].is_null(),
        "{replay}"
    );
}

#[test]
fn incomplete_name_gets_a_suggestion() {
    assert_rejected(&["run", "monzo"], &["did you mean `monzo-2017`?"]);
    let folder = Folder::new("suggestion");
    succeed(&["new", &folder.path("mine.toml")]);
    let output =
        super::program::command().args(["run", "mine"]).current_dir(folder.path("")).output();
    let message = String::from_utf8(output.expect("the program starts").stderr).expect("UTF-8");
    assert!(message.contains("did you mean `mine.toml`?"), "{message}");
}

#[test]
fn member_that_never_exists_is_rejected() {
    let folder = Folder::new("missing-member");
    for action in [
        "action = 'power-off'\non = 'etcd-1, etcd-7'",
        "action = 'kill'\non = 'etcd-7'",
        "action = 'partition'\nfrom = 'etcd-1'\nto = 'etcd-7'",
    ] {
        let steps = [("+1s", "action = 'etcd-grow'\nmembers = 7"), ("+90s", action)];
        succeed(&["check", &etcd_scenario(&folder, 0, &steps)]);
        assert_rejected(
            &["check", &etcd_scenario(&folder, 0, &steps[1..])],
            &["step 1 names etcd-7"],
        );
    }
}

#[test]
fn short_help_is_shorter_and_has_the_examples() {
    let [short, long] = ["-h", "--help"].map(|it| succeed(&["run", it]).0);
    assert!(3 * short.lines().count() < 2 * long.lines().count(), "{short}");
    assert!([short, long].iter().all(|it| it.contains("\n  anatomy run grpc-quota\n")));
}
