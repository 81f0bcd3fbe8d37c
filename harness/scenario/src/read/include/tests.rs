use std::collections::BTreeSet;

use super::merge::{ALIASES, identity_key};
use crate::built_in::FRAGMENTS;
use crate::reference::{self, ALIAS};
use crate::{BUILT_IN, End, Error, Scenario, find, source};

/// Parses `text` as `mine.toml` in a directory that also contains `files`.
fn parse(text: &str, files: &[(&str, &str)]) -> Result<Scenario, Box<Error>> {
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        std::fs::write(path, text).expect("a file");
    }
    Scenario::parse("mine", &directory.path().join("mine.toml").to_string_lossy(), text)
}

/// Also checks that the saved text is the same scenario without the included files.
fn valid(text: &str, files: &[(&str, &str)]) -> Scenario {
    let scenario = parse(text, files).unwrap_or_else(|error| panic!("{error}"));
    let saved = parse(&scenario.source, &[]).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(meaning(&saved), meaning(&scenario));
    scenario
}

fn meaning(scenario: &Scenario) -> String {
    format!("{:?}", Scenario { source: String::new(), hash: 0, ..scenario.clone() })
}

fn monzo_with(changes: &str) -> Scenario {
    valid(&format!("include = 'monzo-2017'\n{changes}"), &[])
}

fn actions(scenario: &Scenario, act: &str) -> Vec<&'static str> {
    scenario.act(act).expect(act).steps.iter().map(|step| step.action.keyword()).collect()
}

/// The text of `ordinary-day` with another included file and more keys.
fn including(name: &str, keys: &str) -> String {
    let text = source("ordinary-day").expect("the built-in text").text;
    text.replacen("include = \"bank\"", &format!("include = \"{name}\""), 1) + keys
}

const LOANS: &str = "[[service]]\nname = \"loans\"\nreplicas = 1\n[workload]\npatience = \"3s\"";

#[test]
fn own_services_and_patience_are_added_to_the_included_bank() {
    let day = find("ordinary-day").expect("it is valid");
    assert_eq!((day.services.len(), day.workload.journeys.len()), (10, 6));
    let more = valid(&including("bank", LOANS), &[]);
    assert_eq!(more.services.len(), day.services.len() + 1);
    assert_eq!((more.workload.patience.as_secs(), more.workload.journeys.len()), (3, 6));
}

#[test]
fn including_a_scenario_without_changes_gives_that_scenario() {
    for (name, text) in BUILT_IN {
        let variant = parse(&format!("include = '{name}'"), &[]).expect(name);
        assert_eq!(meaning(&variant), meaning(&parse(text, &[]).expect(name)));
    }
}

#[test]
fn values_override_and_tables_and_named_entries_merge() {
    let variant = monzo_with(
        "Seed = 3
        cluster.zones = ['x']
        factor = [{ name = 'Etcd-Client', levels = ['grpc-1.0.5'] }]
        workload.journey = [{ name = 'app-feed', rate = 7 }]
        lottery.lost = ['pods']
        service = []",
    );
    assert_eq!((variant.seed, variant.cluster.apiservers, variant.services.len()), (3, 3, 10));
    assert_eq!(variant.cluster.zones, ["x"]);
    assert_eq!(variant.factors[0].levels, ["grpc-1.0.5"]);
    let journey = &variant.workload.journeys[0];
    assert_eq!((journey.rate, journey.path.len()), (7.0, 3));
    assert_eq!(variant.rare_event.expect("it is inherited").lost_quota, ["pods"]);
}

#[test]
fn match_selects_by_the_included_values() {
    let variant = monzo_with(
        "step = [
            { match = { at = '14:10:00' }, at = '14:12:00' },
            { match = { at = '14:12:00' }, at = '14:10:00', remove = false },
            { match = { act = 'morning', do = 'deploy' }, remove = true },
        ]
        workload.journey = [{ match = { rate = 1, entry = 'app' }, remove = true }]",
    );
    assert_eq!(actions(&variant, "outage")[..2], ["rollback", "deploy"]);
    assert_eq!(actions(&variant, "morning"), ["etcd-rolling-restart"]);
    assert_eq!(variant.workload.journeys.len(), 4);
}

#[test]
fn remove_deletes_keys_and_entries() {
    let variant = monzo_with(
        "remove = ['phase', 'Rare_Event']
        versions = { remove = 'etcd', linkerd = '1.0.0' }
        factor = [{ name = 'linkerd', remove = true }]
        act = [{ name = 'morning', remove = ['settle-time', 'max-duration'], ends = '+5m' }]",
    );
    assert!(variant.phases.is_empty() && variant.rare_event.is_none());
    assert_eq!(Vec::from_iter(variant.versions.keys()), ["linkerd"]);
    std::assert_matches!(variant.acts[2].end, End::At(_));
}

#[test]
fn added_entries_are_sorted_by_time_after_included_ones_of_the_same_time() {
    let variant = monzo_with(
        "act = [{ name = 'noon', starts = '12:00', ends = '+1m' }]
        reference = [{ at = '14:11', text = 'new', source = 'log' }]
        phase = [{ name = 'total', starts = '14:09' }]
        step = [
            { act = 'noon', at = '+0s', actor = 'a', action = 'deploy', service = 'new', version = 'v1' },
            { act = 'outage', at = '+3m', actor = 'a', action = 'scale', service = 'new', replicas = 1 },
        ]",
    );
    assert_eq!(variant.acts[3].name, "noon");
    assert_eq!(actions(&variant, "outage")[..3], ["deploy", "scale", "rollback"]);
    assert!(variant.steps().map(|step| step.number).is_sorted());
    assert_eq!([&variant.references[1].text, &variant.phases[0].name], ["new", "total"]);
}

#[test]
fn later_include_wins_and_a_shared_one_is_applied_once() {
    let with_base = |base: &str| {
        let files = [
            ("base.toml", base),
            ("a/a.toml", "include = '../base.toml'\nseed = 1\ntitle = 'a'"),
            ("b.toml", "include = 'base.toml'\nseed = 2"),
        ];
        valid("include = ['a/a.toml', 'b.toml']", &files)
    };
    let variant = with_base(BUILT_IN[0].1);
    assert_eq!((variant.seed, variant.title.as_str()), (2, "a"));
    assert_eq!(variant.steps().count(), monzo_with("").steps().count());
    assert_ne!(variant.hash, with_base(&BUILT_IN[0].1.replace("36m", "35m")).hash);
}

#[test]
fn paths_and_levels_belong_to_the_file_that_has_them() {
    let base = format!(
        "manifests = 'm.yaml'\nimage = [{{ name = 'web', command = 'web' }}]\n{}",
        crate::tests::manifests::SCENARIO
    );
    let files = [("a/base.toml", &*base), ("a/m.yaml", crate::tests::manifests::WEB)];
    let manifests = valid("include = 'a/base.toml'", &files).manifests;
    assert!(manifests.images[0].directory.ends_with("a"));
    assert!(manifests.objects.iter().any(|object| object.to_string().contains("\"Blue\"")));

    let files = [("a/base.toml", "file = [{ path = 'f' }]"), ("a/f", "inner"), ("g", "outer")];
    let text = "include = ['quiet-etcd', 'a/base.toml']
        machine = [{ name = 'm', command = 'cat f g' }]
        file = [{ path = 'g' }]";
    let saved = valid(text, &files).source;
    assert!(saved.contains("\"inner\"") && saved.contains("\"outer\""), "{saved}");
}

#[test]
fn error_names_the_included_file_and_its_line() {
    for (from, to, expected) in [
        ("replicas = 3", "replicas = 300", "`replicas` is 300"),
        ("replicas = 3", "replica = 3", "unknown field `replica`"),
        ("\"feed\", \"account\"", "\"fed\"", "the service `fed` is unknown"),
        ("replicas = 3", "replicas = = 3", "="),
        ("# The services", "include = 'between.toml' #", "include cycle"),
        ("# The services", "format = 99 #", "99"),
    ] {
        let text = FRAGMENTS[0].1.replacen(from, to, 1);
        let files = [("between.toml", "include = 'shop.toml'"), ("shop.toml", &*text)];
        let message = parse(&including("between.toml", ""), &files).expect_err(to).to_string();
        let line = text.lines().position(|line| line.contains(to)).expect(to) + 1;
        let place = format!("shop.toml, line {line}:");
        assert!(message.contains(&place) && message.contains(expected), "{message}");
    }
}

#[test]
fn invalid_change_is_reported_in_the_including_file() {
    for (change, expected) in [
        ("cluster.apiservers = 10", "`apiservers` is 10"),
        ("service = [{ name = 'edge' }, { name = 'edge' }]", "`edge` is defined twice"),
        ("service = [{ name = 'new', replicas = 1 }, { name = 'new' }]", "`new` is defined twice"),
        ("service = { name = 'edge' }", "a list in an included file"),
        ("cluster = [{ apiservers = 1 }]", "a single table in an included file"),
        ("service = ['edge']", "expected a [[service]] table"),
        ("factor = [{ name = 'likerd', levels = ['1.0.0'] }]", "missing field `kind`"),
        ("factor = [{ name = 'likerd', remove = true }]", "did you mean `linkerd`?"),
        ("remove = 'phases'", "did you mean `phase`?"),
        ("remove = true", "the name of an included key"),
        ("step = [{ action = 'report', remove = true }]", "needs `match`"),
        ("step = [{ match = { at = '14:11:00' } }]", "no included step"),
        ("rule = [{ match = { name = 'a' } }]", "no included file has a [[rule]]"),
        ("step = [{ match = {} }]", "expected key-value pairs"),
        ("step = [{ match = { action = 'rollback' }, at = '16:00' }]", "later than the end"),
    ] {
        let error = parse(&format!("include = 'monzo-2017'\n{change}"), &[]).expect_err(change);
        let message = format!("{error}; {}", error.allowed().unwrap_or_default());
        assert!(message.contains("mine.toml, line 2:") && message.contains(expected), "{message}");
    }
}

#[test]
fn invalid_include_is_an_error_at_the_key() {
    let names = Vec::from_iter((0..101).map(|n| format!("{n}.toml")));
    let files = Vec::from_iter(names.iter().map(|name| (name.as_str(), "")));
    for (value, expected) in [
        ("'bnk'", "did you mean `bank`?"),
        ("'no.toml'", "cannot read"),
        ("['bank', 1]", "a built-in name or a path"),
        (&*format!("{names:?}"), "at most 100 files"),
    ] {
        let message = parse(&format!("\ninclude = {value}"), &files).expect_err(value).to_string();
        assert!(message.contains("mine.toml, line 2:") && message.contains(expected), "{message}");
    }
}

#[test]
fn aliases_and_identity_keys_agree_with_the_schema() {
    let (mut tables, mut aliases) = (vec![reference::scenario()], BTreeSet::new());
    while let Some(table) = tables.pop() {
        for (key, schema) in reference::keys(&table) {
            aliases.extend(schema[ALIAS].as_str().map(|old| (old.to_owned(), key.clone())));
            if let Some((keys, identity)) =
                schema["items"].get("properties").zip(identity_key(&key))
            {
                assert_eq!(keys[identity][reference::REQUIRED], true, "{key}");
            }
            tables.push(schema);
        }
    }
    assert_eq!(Vec::from_iter(aliases), ALIASES.map(|(old, new)| (old.to_owned(), new.to_owned())));
}
