//! A file as people type it and editors save it gives the same scenario as a clean one.

use super::*;

pub(super) const PROBE: &str = r#"title = "Probe"
world = "etcd"
time-zero = 2024-05-14T09:00:00Z
[cluster]
zones = ["a", "b", "c"]
etcd-members = 3
[versions]
etcd = "3.4"
[workload]
patience = "1s"
[[workload.journey]]
name = "writes"
entry = "write"
rate = 4.0
objective = 0.99
[[act]]
name = "a"
starts = 2024-05-14T09:00:00Z
ends = 2024-05-14T09:10:00Z
[[step]]
act = "a"
at = "09:05:00"
actor = "ops"
action = "slow-disk"
on = "member 1"
amount = "1ms"
duration = "90s"
doc = "As Written"
[[phase]]
name = "partial"
starts = "09:05:00"
source = "The Post"
"#;

/// Describes everything of a scenario but its text.
fn meaning(scenario: &Scenario) -> String {
    let calendar = Calendar::new(&scenario.calendar.stamp(0.0)).expect("a time");
    format!("{:#?}", Scenario { source: String::new(), hash: 0, calendar, ..scenario.clone() })
}

fn assert_same(clean: &str, typed: &str) {
    let read = |text: &str| parse(text).unwrap_or_else(|error| panic!("{}", error.render()));
    let (clean, typed) = (read(clean), read(typed));
    assert_eq!(meaning(&typed), meaning(&clean));
    // Workers and analyses read this text.
    assert_eq!(meaning(&read(&typed.source)), meaning(&clean));
}

#[test]
fn other_spelling_of_a_value_gives_the_same_scenario() {
    let at = "at = \"09:05:00\"";
    let (starts, ends) = ("starts = 2024-05-14T09:00:00Z", "ends = 2024-05-14T09:10:00Z");
    for (from, to) in [
        (at, "at = \"9:05\""),
        (at, "at = 09:05:00"),
        (at, "at = \"+5 min\""),
        (at, "at = \"9:05 AM\""),
        (at, "at = 2024-05-14T11:05:00+02:00"),
        ("\"90s\"", "\"90 s\""),
        ("\"90s\"", "\"1 min 30 s\""),
        ("\"90s\"", "00:01:30"),
        ("zero = 2024-05-14T09:00:00Z", "zero = 2024-05-14 09:00:00"),
        ("zero = 2024-05-14T09:00:00Z", "zero = \"2024-05-14 9:00 UTC\""),
        (starts, "starts = 2024-05-14T09:00:00"),
        (starts, "starts = 09:00:00"),
        (ends, "ends = \"9:10\""),
        (ends, "ends = \"+10 minutes\""),
        ("starts = \"09:05:00\"", "starts = 09:05:00"),
        ("etcd = \"3.4\"", "etcd = 3.4"),
        ("\"member 1\"", "\" Member  1\""),
        ("etcd-members", "etcd_members"),
        ("rate = 4.0", "rate = 4"),
        ("title = ", "format = 1\ntitle = "),
    ] {
        assert!(PROBE.contains(from), "{from}");
        assert_same(PROBE, &PROBE.replacen(from, to, 1));
    }
}

#[test]
fn letter_case_matters_only_in_free_text() {
    let mut upper = PROBE.to_uppercase();
    for free in ["Probe", "As Written", "The Post"] {
        upper = upper.replace(&free.to_uppercase(), free);
    }
    assert_same(PROBE, &upper);
    assert_same(BUILT_IN[0].1, &BUILT_IN[0].1.replace("include = \"bank\"", "Include = \"Bank\""));
}

#[test]
fn version_without_quotes_keeps_its_trailing_zero() {
    let levels = r#"["1.7", "1.5", "1.8", "1.10"]"#;
    assert_same(text(), &with(levels, &levels.replace('"', "")));
}

#[test]
fn byte_order_mark_and_windows_line_ends_change_nothing() {
    for (name, text) in BUILT_IN {
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let [clean, saved] = [*text, &saved].map(|text| format!("{:?}", parse(text).expect(name)));
        assert_eq!(saved, clean);
    }
}

#[test]
fn clock_time_after_midnight_is_on_the_second_day_of_its_act() {
    let night = PROBE.replace("14T09:00", "14T23:55").replace("14T09:10", "15T00:10");
    let scenario = parse(&night.replace("at = \"09:05:00\"", "at = \"0:05\"")).expect("a night");
    assert_eq!(scenario.acts[0].steps[0].at, Duration::from_mins(10));
}

#[test]
fn unclear_text_is_rejected_with_its_line_and_cause() {
    for (from, to, expected) in [
        ("duration = \"90s\"", "duration = 90", "expected a duration like \"90s\""),
        ("duration = \"90s\"", "duration = \"1:30\"", "expected a duration like \"90s\""),
        ("at = \"09:05:00\"", "at = 9.05", "expected a clock time within"),
        ("actor = \"ops\"", "actor = “ops”", "typographic quotes"),
        ("actor = \"ops\"", "actor\u{a0}= \"ops\"", "no-break"),
        (
            "actor = \"ops\"",
            "actor = \"ops\"\nActor = \"dev\"",
            "`actor` is set twice, in two spellings",
        ),
        ("title = ", "format = 2\nnew-key = 1\ntitle = ", "has format 2, which is newer"),
        ("on = \"member 1\"", "on = \"member 19\"", "`member 19` does not exist"),
    ] {
        let text = PROBE.replacen(from, to, 1);
        let error = parse(&text).expect_err(to);
        let message = format!("{error}; {}", error.allowed().unwrap_or_default());
        assert!(message.contains(expected), "{to}: {message}");
        assert_eq!(text.lines().nth(error.line() - 1), to.lines().next());
    }
}

#[test]
fn file_without_versions_means_these_releases_for_good() {
    let (bank, _) = bank_with("action = \"heal\"");
    let mut bank = bank.expect("a valid scenario");
    (bank.versions, bank.factors) = Default::default();
    let expected = [
        ("etcd", "3.4"),
        ("etcd-client", "grpc-1.0.5"),
        ("kubernetes", "1.35"),
        ("linkerd", "1.0.0"),
    ];
    assert_eq!(bank.assumed_versions(), expected);
    for (component, version) in expected {
        assert_eq!(bank.version(&bank.defaults(), component), version);
    }
    assert_eq!(monzo().describe_assumed_versions(), None);
    let etcd = parse(&PROBE.replace("etcd = \"3.4\"", "")).expect("a valid scenario");
    assert_eq!(etcd.assumed_versions(), [("etcd", "3.4")]);
}

#[test]
fn former_path_of_a_built_in_file_still_selects_it() {
    for path in ["scenarios/zone-loss-9.toml", "./harness/lab/scenarios/zone-loss-9.toml"] {
        assert_eq!(find(path).expect(path).found_by, "zone-loss-9");
    }
    assert!(find("scenarios/mine.toml").is_err() && find("elsewhere/zone-loss-9.toml").is_err());
    let day = source("ordinary-day").expect("the built-in text").text;
    let by_path = "include = \"scenarios/include/bank.toml\"";
    assert_same(&day, &day.replace("include = \"bank\"", by_path));
}

#[test]
fn numbers_in_quotes_change_nothing() {
    assert_same(PROBE, &PROBE.replace("= 3", "= \"3\"").replace("= 4.0", "= '4.0'"));
}

#[test]
fn markdown_fence_is_named_as_the_cause() {
    for text in [format!("\n```toml\n{PROBE}```\n"), format!("```\n{PROBE}```\nThat is all.")] {
        let error = parse(&text).expect_err("a fence");
        assert!(error.allowed().is_some_and(|help| help.contains("Markdown fence")), "{error}");
    }
}

#[test]
fn sizes_keep_the_capitals_of_their_units() {
    let text = source("zalando-2019").expect("a built-in scenario").text;
    let with = |level: &str| parse(&text.replacen("\"2000Mi\"", level, 9));
    for (written, level, bytes) in [
        ("'512M'", "512M", 512_000_000),
        ("'2gi'", "2Gi", 2 << 30),
        ("'3 gb'", "3 GB", 3_000_000_000),
    ] {
        let scenario = with(written).expect(written);
        let mut settings = scenario.defaults();
        settings.set(&scenario, &format!("dns-memory={}", level.to_lowercase())).expect(level);
        assert_eq!(settings.level("dns-memory"), level);
        let platform = scenario.with_settings(&settings).expect(level).platform;
        assert_eq!(platform.profile("coredns").memory_limit, Some(bytes));
    }
    assert!(with("'512m'").expect_err("thousandths").to_string().contains("a small m"));
}
