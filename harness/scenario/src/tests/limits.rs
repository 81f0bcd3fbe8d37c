//! Every size in a file is accepted at its limit, and refused with its line beyond it.

use super::spelling::PROBE;
use super::*;

const BANK: &str = r#"title = "Bank"
time-zero = 2024-05-14T09:00:00Z
[cluster]
zones = ["a"]
namespace = "default"
etcd-members = 3
apiservers = 1
[[service]]
name = "edge"
[workload]
patience = "1s"
[[workload.journey]]
name = "browse"
entry = "app"
path = ["edge"]
rate = 1.0
objective = 0.99
[[act]]
name = "a"
starts = 2024-05-14T09:00:00Z
ends = 2024-05-14T10:00:00Z
"#;
const STEP: &str = "[[step]]\nact = \"a\"\nat = \"+6m\"\nactor = \"ops\"\n";

/// Repeats a text `count` times, with `#` replaced by 1, 2 and so on.
fn times(count: usize, text: &str) -> String {
    (1..=count).map(|n| text.replace('#', &n.to_string())).collect()
}

/// Checks that `file(max)` is valid, and that `file(max + 1)` is refused at a line with `key`.
fn assert_limit(max: usize, key: &str, expected: &str, file: impl Fn(usize) -> String) {
    parse(&file(max)).unwrap_or_else(|error| panic!("{error}"));
    let text = file(max + 1);
    let error = parse(&text).map(drop).expect_err(expected);
    assert!(error.to_string().contains(expected), "{error}");
    let line = text.lines().nth(error.line() - 1).unwrap_or_default();
    assert!(line.starts_with(key), "{error} points at {line}");
}

fn number(name: &str, default: usize) -> String {
    format!("{BANK}[[number]]\nname = \"{name}\"\ndefault = {default}\nmin = 1\nmax = 1000000\n")
}

#[test]
fn number_is_limited_to_the_values_that_can_run() {
    for (name, max) in [("workers", 1000), ("services", 10_000), ("preemption", 1)] {
        assert_limit(max, "default", &format!(" to {max}"), |n| number(name, n));
        let scenario = parse(&number(name, 1)).expect("a wide range");
        let error = scenario.defaults().set(&scenario, &format!("{name}={}", max + 1));
        assert!(error.expect_err(name).help.ends_with(&format!("from 1 to {max}")));
    }
    assert!(parse(&number("workers", 100_000)).is_err());
    assert!(parse(&number("workers", 2).replace("default = 2", "default = 2.5")).is_err());
}

#[test]
#[ignore = "slow"]
fn steps_with_a_factor_and_a_new_service_each_are_limited() {
    let deploy = "action = \"deploy\"\nservice = \"s#\"\nversion = \"v1\"\n";
    let factor = "[[factor]]\nname = \"f#\"\nkind = \"fault\"\nlevels = [\"on\", \"off\"]\n";
    let both = format!("{STEP}{deploy}factor = \"f#\"\n{factor}");
    assert_limit(9999, "service", "too many services", |n| BANK.to_owned() + &times(n, &both));
    let heal = format!("{STEP}action = \"heal\"\n");
    assert_limit(10_000, "action", "too many steps", |n| BANK.to_owned() + &times(n, &heal));
    let error = parse(&(BANK.to_owned() + &times(10_001, factor))).map(drop).expect_err("factors");
    assert!(error.to_string().contains("too many factors: 10001; the limit is 10000"), "{error}");
}

#[test]
fn lists_are_limited() {
    let with_more = |from: &'static str, item: &'static str| {
        move |n: usize| BANK.replacen(from, &(from.to_owned() + &times(n - 1, item)), 1)
    };
    assert_limit(100, "zones", "too many zones", with_more("zones = [\"a\"", ", \"z#\""));
    assert_limit(100, "path", "services in a path", with_more("path = [\"edge\"", ", \"edge\""));
    let service = "[[service]]\nname = \"s#\"\nreplicas = 1\n";
    assert_limit(10_000, "name", "too many services", with_more("name = \"edge\"\n", service));
    let journey = "[[workload.journey]]\nname = \"j#\"\nentry = \"app\"\npath = [\"edge\"]\n\
                   rate = 1\nobjective = 1\n";
    assert_limit(1000, "name", "too many journeys", with_more("objective = 0.99\n", journey));
    let reference = "[[reference]]\nat = \"9:05\"\ntext = \"\"\nsource = \"\"\n";
    assert_limit(1000, "at", "too many references", |n| BANK.to_owned() + &times(n, reference));
    assert_limit(1000, "name", "too many acts", |n| {
        let act = |n: usize| {
            let starts = format!("{}:{:02}", n / 60, n % 60);
            format!("[[act]]\nname = \"a{n}\"\nstarts = \"2024-05-15 {starts}\"\nends = \"+1s\"\n")
        };
        BANK.to_owned() + &(1..n).map(act).collect::<String>()
    });
    assert_limit(1000, "levels", "too many levels", |n| {
        let levels = times(n, "\"node-#\", ");
        let factor = format!("[[factor]]\nname = \"f\"\nkind = \"fault\"\nlevels = [{levels}]\n");
        format!("{}{STEP}action = \"kill\"\non = \"{{f}}\"\n{factor}", number("workers", 1))
    });
    let constraint = "[[constraint]]\nforbid = { linkerd = \"1.0.0\", standin = \"off\" }\n";
    assert_limit(1000, "forbid", "too many constraints", |n| {
        text().to_owned() + &times(n, constraint)
    });
}

#[test]
fn totals_of_a_run_are_limited() {
    let kill = format!("{STEP}action = \"kill\"\non = \"all\"\nevery = \"1ms\"\ntimes = 10000\n");
    assert_limit(10, "times", "steps and repetitions", |n| BANK.to_owned() + &times(n, &kill));
    let rate = |n| BANK.replace("rate = 1.0", &format!("rate = {n}"));
    assert_limit(5555, "rate", "too many requests", rate);
    let client = "[[client]]\nkind = \"kv\"\ncount = 50\npause = \"1s\"\n";
    assert_limit(10, "count", "too many clients", |n| PROBE.to_owned() + &times(n, client));
    let day = "[[act]]\nname = \"d#\"\nstarts = \"2024-07-#\"\nends = \"+1d\"\n";
    assert_limit(29, "starts", "simulated days", |n| BANK.to_owned() + &times(n, day));
    let patience = |n| BANK.replace("\"1s\"", &format!("\"{n}s\""));
    assert_limit(3600, "patience", "at most an hour", patience);
    let chaos = |n| format!("{PROBE}{STEP}action = \"chaos\"\nwithin = \"{n}h\"\n");
    assert_limit(24, "within", "at most a day", chaos);
}

#[test]
fn deep_nesting_is_refused_without_a_stack_overflow() {
    let deep = 100_000;
    for value in ["[".repeat(deep), "{a=".repeat(deep), format!("{{{}b=1}}", "a.".repeat(deep))] {
        assert!(parse(&format!("title = \"\"\nseed = {value}")).is_err());
    }
}

#[test]
fn growth_to_fewer_members_is_refused_if_that_is_certain() {
    let grow = |n: usize| format!("{PROBE}{STEP}action = \"etcd-grow\"\nmembers = {n}\n");
    assert_limit(0, "members", "cannot grow from 3 members to 2", |fewer| grow(3 - fewer));
    let factor = "[[factor]]\nname = \"members\"\nkind = \"environment\"\nlevels = [3, 1]\n";
    let removal = format!("{STEP}action = \"remove-silent-members\"\n");
    for uncertain in [factor, &removal] {
        assert!(parse(&(grow(2) + uncertain)).is_ok(), "{uncertain}");
    }
}

#[test]
fn name_that_kubernetes_refuses_is_refused_before_the_run() {
    for (from, to, expected) in [
        ("\"edge\"", "\"2fa\"", "must begin with a letter"),
        ("\"edge\"", "\"edge-\"", "ends with a hyphen"),
        ("\"default\"", "\"shop-\"", "ends with a hyphen"),
        ("[\"a\"]", "[\"a-\"]", "ends with a hyphen"),
    ] {
        let error = parse(&BANK.replace(from, to)).expect_err(to);
        assert!(error.to_string().contains(expected), "{error}");
    }
    let old = BANK.replace("\"edge\"", "\"2fa\"") + "[versions]\nkubernetes = \"1.7\"";
    assert!(parse(&old).is_ok());
}
