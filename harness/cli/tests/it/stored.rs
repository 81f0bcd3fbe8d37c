//! Data that earlier releases stored opens whole, and data of later ones is refused and unchanged.
//!
//! Each folder here has files that the release of its name wrote, most of them for `tiny.toml`.
//! `tests/stored/write.sh` makes the folder of a release.

mod search_command;
mod test_command;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value;

use super::program::assert_rejected;
use super::small::{Folder, parse, succeed, succeed_once};
use harness_explore::response::policy;
use harness_explore::sweep::{self, SweepLine};
use harness_explore::workers::Question;
use harness_report::incident_report::analysis_files::{Analyses, AnalysisDirs};
use harness_report::incident_report::{read_maps, read_sealing};
use harness_scenario::outcome::Severity;
use harness_scenario::{Outcome, Scenario};

const RELEASES: [&str; 10] = [
    "761d643", "c2033d1", "1ebddd0d", "4fa67815", "5541c591", "d660433d", "0be81dd9", "f07761f2",
    "bcf7ca48", "2bf18f98",
];

fn stored(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(path)
}

fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(path).expect("a text")
}

fn tiny() -> (String, Arc<Scenario>) {
    let path = stored("tiny.toml").to_string_lossy().into_owned();
    let scenario = harness_scenario::find(&path).expect("a valid scenario");
    (path, Arc::new(scenario))
}

/// Checks that `opened` has every value of `text`. It can have further keys.
fn assert_whole(text: &str, opened: &impl serde::Serialize) {
    fn check(place: &str, old: &Value, new: &Value) {
        match (old, new) {
            (Value::Object(old), _) => {
                old.iter().for_each(|(key, old)| check(&format!("{place}/{key}"), old, &new[key]));
            }
            (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
                old.iter().zip(new).for_each(|(old, new)| check(place, old, new));
            }
            _ => assert_eq!(old, new, "{place}"),
        }
    }
    let mut old = parse(text);
    // These keys belong to the file, and not to the opened value.
    old.as_object_mut()
        .expect("an object")
        .retain(|key, _| key != "format" && key != "generated_by");
    check("", &old, &serde_json::to_value(opened).expect("JSON"));
}

/// Checks that a result has the keys that the manual documents. Other programs read them.
fn assert_keys(result: &Value, keys: &str) {
    for key in keys.split(' ') {
        assert!(result.get(key).is_some(), "no `{key}` in {result}");
    }
}

#[test]
fn results_of_earlier_releases_open_whole_and_give_a_report() {
    let (folder, (file, scenario)) = (Folder::new("old-results"), tiny());
    for release in RELEASES {
        let dir = Some(stored(release));
        let dirs =
            AnalysisDirs { explanation: dir.clone(), cut_sets: dir.clone(), comparison: dir };
        let found = Analyses::read(&scenario, "", &dirs).expect(release);
        let text = |name: &str| read(stored(release).join(name));
        let mut explanation = serde_json::to_value(&found.explanation).expect("JSON");
        let sealing = read_sealing(&stored(release)).expect(release);
        assert_eq!(sealing.is_some(), RELEASES[2..].contains(&release));
        explanation["sealing"] = serde_json::to_value(sealing).expect("JSON");
        assert_whole(&text("explanation.json"), &explanation);
        assert_whole(&text("lattice-total.json"), &found.cut_sets[0]);
        assert_whole(&text("league.json"), &found.comparison);
        let causes = found.explanation.iter().flat_map(|found| &found.causes);
        assert_eq!(
            causes.map(|cause| &cause.conditions[0]).collect::<Vec<_>>(),
            ["first", "second"]
        );

        let (dir, page) =
            (stored(release).to_string_lossy().into_owned(), folder.path("page.html"));
        let all = ["--explanation", &dir, "--cutsets", &dir, "--comparison", &dir];
        succeed(&[&["report", "--run", &file, "-o", &page][..], &all].concat());
        assert!(read(page).contains("first + second"));
    }
}

#[test]
fn rows_of_earlier_releases_are_resumed_and_merged() {
    let folder = Folder::new("old-rows");
    for release in RELEASES {
        let (text, copy) =
            (read(stored(release).join("sweep.rows")), folder.0.path().join(release));
        std::fs::write(&copy, &text).expect("a file");
        let lines = sweep::open(&copy).expect(release).all;
        assert_eq!(lines.len(), 2);
        text.lines().zip(&lines).for_each(|(text, line)| assert_whole(text, line));
    }
    for name in ["sweep.rows", "cover.rows"] {
        let files = RELEASES.map(|release| stored(release).join(name));
        let merged = folder.0.path().join(name);
        sweep::merge(&[&files[..], &files[..]].concat(), &merged).expect("a merged file");
        assert_eq!(read(merged), files.iter().map(read).collect::<String>());
    }
}

#[test]
fn finds_policies_and_questions_of_earlier_releases_open_whole() {
    for release in RELEASES {
        let finds = parse(&read(stored(release).join("finds.json")));
        let find = finds.as_array().and_then(|all| all.last()).expect("a find");
        let file = stored(release).join("find.toml");
        assert_eq!(find["found"]["text"], read(&file));
        let scenario = harness_scenario::find(&file.to_string_lossy()).expect(release);
        assert_eq!(scenario.acts[0].steps.len(), read(&file).matches("[[step]]").count());

        let policies = policy::of_folder(&stored(release).join("policies.toml")).expect(release);
        assert_eq!((policies.len(), &*policies[4].set["remove-silent"]), (5, "forced@+110s"));
    }
    for release in &RELEASES[1..] {
        let [question, answer] =
            ["question", "answer"].map(|name| read(stored(&format!("{release}/{name}.json"))));
        assert_whole(&question, &serde_json::from_str::<Question>(&question).expect("a question"));
        assert_whole(&answer, &Outcome::from_json(&answer).expect("an outcome"));
    }
}

#[test]
fn stored_recipe_has_the_same_changes_and_steps() {
    for release in &RELEASES[2..] {
        let (file, scenario) = tiny();
        let old = Outcome::from_json(&read(stored(&format!("{release}/answer.json"))))
            .expect("an outcome");
        let changes = old.settings.recipe(&scenario).expect("a recipe");
        let texts: Vec<_> = changes.iter().map(|change| change.text(&scenario)).collect();
        assert!(texts.len() == 4 && old.settings.recipe_texts().eq(&texts), "{texts:?}");
        let mut run = vec!["run", &file, "--seed", "1", "--json", "-"];
        run.extend(texts.iter().flat_map(|text| ["--then", text]));
        let new = Outcome::from_json(&succeed_once(&run)).expect("an outcome");
        let steps = |outcome: &Outcome| -> Vec<_> {
            outcome.steps.iter().map(|step| (step.action.clone(), step.due, step.taken)).collect()
        };
        assert_eq!((&new.settings, steps(&new)), (&old.settings, steps(&old)));
    }
}

#[test]
fn stored_rows_of_a_range_open_whole_and_give_a_map() {
    for release in &RELEASES[2..] {
        let file = stored(&format!("../releases/{release}/bank.toml"));
        let scenario = harness_scenario::find(&file.to_string_lossy()).expect("a valid scenario");
        let rows = stored(&format!("{release}/map.rows"));
        for line in read(&rows).lines() {
            assert_whole(line, &serde_json::from_str::<SweepLine>(line).expect("a row"));
        }
        let (maps, remarks) = read_maps(&rows, &scenario, "another").expect("a map");
        assert_eq!((maps.len(), maps[0].cells.len()), (1, 2));
        std::assert_matches!(&remarks[..], [one] if one.contains("program build"), "{remarks:?}");
    }
}

#[test]
#[ignore = "slow"]
fn cache_with_the_results_of_an_earlier_release_is_still_used() {
    let (folder, (file, _)) = (Folder::new("old-cache"), tiny());
    let cache = folder.path("");
    for (sample, name, command) in [
        ("explanation.json", "explanation.json", "explain"),
        ("lattice-total.json", "lattice-total.json", "cutsets --confirm-seeds 1"),
        ("league.json", "league.json", "compare --seeds 1"),
        ("finds.json", "tiny.json", "fuzz --seeds 1 --set first=off --set second=off"),
    ] {
        for release in RELEASES {
            std::fs::copy(stored(release).join(sample), folder.path(name)).expect(sample);
            succeed(&Vec::from_iter(command.split(' ').chain([&*file, "--cache", &cache])));
            assert!(folder.read(name).contains("generated_by"), "{release}: {name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn stored_odds_are_replaced_by_a_new_result() {
    // All releases share the runs in this cache.
    let folder = Folder::new("old-odds");
    for release in &RELEASES[2..] {
        let old = read(stored(&format!("{release}/odds.json")));
        std::fs::write(folder.path("odds.json"), &old).expect("a file");
        let (file, cache) = (stored(&format!("../releases/{release}/etcd.toml")), folder.path(""));
        succeed(&[
            "fuzz",
            &file.to_string_lossy(),
            "--odds",
            "--seeds",
            "0..20",
            "--cache",
            &cache,
        ]);
        let new = read(folder.path("odds.json"));
        assert_ne!(old, new);
        assert_eq!(parse(&new)["format"], 1);
    }
}

#[test]
fn stored_interactions_are_replaced_by_a_new_result() {
    let options = "--only power-loss:etcd-1,pause:etcd-2 --gap 5s --window 30s --confirm 1 --top 1 --budget 2";
    // All releases share the runs in this cache.
    let folder = Folder::new("old-interactions");
    for release in &RELEASES[5..] {
        let old = read(stored(release).join("interactions.json"));
        let result = folder.path("interactions/healthy/result.json");
        std::fs::create_dir_all(folder.path("interactions/healthy")).expect("a folder");
        std::fs::write(&result, &old).expect("a file");
        let file = stored(release).join("healthy.toml").to_string_lossy().into_owned();
        let cache = folder.path("");
        let mut search = vec!["interactions", &file, "--cache", &cache];
        search.extend(options.split(' '));
        succeed(&search);
        let new = parse(&read(result));
        assert_ne!(parse(&old), new);
        assert!(new["findings"][0].is_object(), "{new}");
        assert_keys(&new, "format weaknesses findings");
    }
}

#[test]
fn saved_pair_is_still_harmful_only_with_both_faults() {
    for release in &RELEASES[5..] {
        let file = stored(release).join("pair.toml").to_string_lossy().into_owned();
        let [both, second, first] = ["first=on", "first=off", "second=off"].map(|setting| {
            let json = succeed_once(&["run", &file, "--set", setting, "--json", "-"]);
            Outcome::from_json(&json).expect("an outcome").severity
        });
        assert!(both > first.max(second), "{both:?}, {first:?}, {second:?}");
    }
}

#[test]
fn stored_regression_has_a_scenario_that_still_shows_it() {
    for release in &RELEASES[7..] {
        let result = parse(&read(stored(release).join("worse.json")));
        let workloads = result["workloads"].as_array().expect("a list").iter();
        let mut experiments =
            workloads.flat_map(|workload| workload["experiments"].as_array().expect("a list"));
        let worse = experiments.find(|experiment| experiment["is_worse"] == true).expect(release);
        let words = shlex::split(worse["replay"].as_str().expect("a command")).expect("words");
        let file = stored(release).join("worse.toml").to_string_lossy().into_owned();
        let mut run = vec!["run", &file, "--json", "-"];
        run.extend(words[3..].iter().map(String::as_str));
        let outcome = Outcome::from_json(&succeed_once(&run)).expect("an outcome");
        assert!(outcome.severity > Severity::Ok, "{release}");
    }
}

#[test]
fn data_of_a_newer_format_is_refused_and_unchanged() {
    let (folder, (file, _)) = (Folder::new("newer"), tiny());
    let (dir, rows, page) = (folder.path(""), folder.path("rows"), folder.path("page.html"));
    let refuses = |name: &str, text: &str, arguments: &[&str]| {
        std::fs::write(folder.path(name), text).expect("a file");
        assert_rejected(arguments, &[name, "format 2, which is newer than this program"]);
        assert_eq!(read(folder.path(name)), text, "{arguments:?}");
    };
    let newer = "{\"format\":2,\"generated_by\":\"anatomy\",\"other\":[]}\n";
    for (name, command, option) in [
        ("explanation.json", "explain", "--explanation"),
        ("lattice-total.json", "cutsets", "--cutsets"),
        ("league.json", "compare", "--comparison"),
    ] {
        refuses(name, newer, &[command, &file, "--cache", &dir]);
        refuses(name, newer, &["report", "--run", &file, "-o", &page, option, &dir]);
    }
    refuses("tiny.json", &format!("[{newer}]"), &["fuzz", &file, "--cache", &dir]);
    let (old, merged) = (stored("c2033d1/sweep.rows"), folder.path("merged"));
    refuses("rows", newer, &["merge", &old.to_string_lossy(), "--out", &rows]);
    refuses("rows", newer, &["cover", &file, "--cache", &dir, "--out", &rows]);
    // The last two are what an editor and a killed program leave.
    for text in [newer, newer.trim_end(), &newer[..40]] {
        refuses("rows", text, &["sweep", &file, "--seeds", "0..1", "--out", &rows]);
        refuses("rows", text, &["merge", &rows, "--out", &merged]);
    }
    let policies = folder.path("policies.toml");
    refuses("policies.toml", "format = 2\n[[rule]]", &["compare", &file, "--policies", &policies]);

    let cache = folder.path("cache");
    let compare = ["compare", &file, "--seeds", "0..1", "--cache", &cache];
    succeed(&compare);
    let mut names =
        std::fs::read_dir(&cache).expect("a cache").flatten().map(|one| one.file_name());
    let name = names.find(|name| name.to_string_lossy().ends_with(".jsonl")).expect("stored runs");
    let name = format!("cache/{}", name.display());
    let text = read(folder.path(&name));
    assert!(text.starts_with("{\"format\":1,"), "{text}");
    assert_eq!(parse(&read(folder.path("cache/league.json")))["format"], 1);
    refuses(&name, &(text + newer), &compare);
}

#[test]
fn policy_file_as_editors_save_it_gives_the_same_policies_or_names_the_cause() {
    let folder = Folder::new("policies");
    let dir = folder.0.path().join("policies");
    std::fs::create_dir(&dir).expect("a folder");
    let clean = read(stored("c2033d1/policies.toml"));
    let expected = policy::of_folder(&stored("c2033d1/policies.toml")).expect("policies");
    let saved = |text: &str| {
        std::fs::write(dir.join("Mine.TOML"), text).expect("a file");
        policy::of_folder(&dir).map_err(|error| error.to_string())
    };
    std::fs::write(dir.join("._Mine.TOML"), [0, 5, 22, 7]).expect("a file");
    for text in [format!("\u{feff}{}", clean.replace('\n', "\r\n")), format!("format = 1\n{clean}")]
    {
        assert_eq!(saved(&text).as_ref(), Ok(&expected));
    }
    assert_eq!(saved(&clean.replace("name =", "Name =")).as_ref(), Ok(&expected));
    for (text, cause) in [
        (clean.replacen("name", "title", 1), "unknown field `title`"),
        (clean.repeat(2), "`hands off` is defined twice"),
    ] {
        let error = saved(&text).expect_err(cause);
        assert!(error.contains("Mine.TOML") && error.contains(cause), "{error}");
    }
}
