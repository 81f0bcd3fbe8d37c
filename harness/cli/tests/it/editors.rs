//! The JSON Schemas under a validator of others, and the completions in a shell.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use test_support::is_met;

use crate::small::{Folder, SMALL, parse, succeed};
use crate::test_command::shell;

/// Debian's package `python3-jsonschema` is for this Python.
const PYTHON: &str = "/usr/bin/python3";
/// Prints whether each file is valid. Language servers pass dates to the validator as text.
const VALIDATE: &str = "
import json, sys, tomllib, jsonschema
schema = json.load(open(sys.argv[1]))
jsonschema.Draft7Validator.check_schema(schema)
read = lambda path: json.loads(json.dumps(tomllib.load(open(path, 'rb')), default=str))
errors = lambda path: [it.message[:200] for it in jsonschema.Draft7Validator(schema).iter_errors(read(path))]
print(json.dumps([errors(path) for path in sys.argv[2:]]))
";

fn has_validator() -> bool {
    let found = Command::new(PYTHON).args(["-c", "import jsonschema, tomllib"]).output();
    is_met(found.is_ok_and(|it| it.status.success()), "python3-jsonschema")
}

/// Checks that exactly the texts that are marked as valid have no error.
fn assert_validity(folder: &Folder, schema: &str, texts: &[(bool, String)]) {
    let files = texts.iter().enumerate().map(|(index, (_, text))| {
        std::fs::write(folder.path(&index.to_string()), text).expect("a file");
        folder.path(&index.to_string())
    });
    let output = Command::new(PYTHON)
        .args(["-c", VALIDATE, schema])
        .args(files)
        .output()
        .expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let errors = parse(&String::from_utf8_lossy(&output.stdout));
    for (index, (is_valid, text)) in texts.iter().enumerate() {
        assert_eq!(
            errors[index] == Value::Array(Vec::new()),
            *is_valid,
            "{text}\n{}",
            errors[index]
        );
    }
}

/// Returns the scenario files in a folder and below it.
fn scenarios(folder: &Path) -> Vec<String> {
    let paths = folder.read_dir().expect("a folder").map(|entry| entry.expect("an entry").path());
    let texts = paths.flat_map(|path| match path.extension() {
        _ if path.is_dir() => scenarios(&path),
        Some(ending) if ending == "toml" => vec![std::fs::read_to_string(&path).expect("a file")],
        _ => Vec::new(),
    });
    texts.filter(|text| text.lines().any(|line| line.starts_with("title = "))).collect()
}

#[test]
fn schema_of_a_new_file_accepts_all_examples_and_rejects_mistakes() {
    let folder = Folder::new("scenario-schema");
    succeed(&["new", &folder.path("mine")]);
    let new = std::fs::read_to_string(folder.path("mine.toml")).expect("a file");
    let schema = new.lines().next().and_then(|line| line.strip_prefix("#:schema ")).expect(&new);
    let schema = folder.path(schema);
    assert_eq!(std::fs::read_to_string(&schema).expect("a schema"), succeed(&["schema"]).0);
    if !has_validator() {
        return;
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let examples =
        ["tests", "../scenario/builtin", "../../docs"].map(|it| scenarios(&root.join(it))).concat();
    assert!(examples.len() > 30, "{}", examples.len());
    let mut texts =
        Vec::from_iter(examples.into_iter().chain([new.clone()]).map(|text| (true, text)));
    for (old, wrong) in [
        ("title =", "titel ="),
        ("zones =", "zone ="),
        ("apiservers = 2", "apiservers = \"two\""),
        ("\"1.35\"", "\"1.36\""),
        ("\"power-off\"", "\"power-of\""),
        ("\"power-off\"", "\"slow-disk\""),
        ("factor = ", "duration = \"1m\"\nfactor = "),
        ("factor = ", "when = \"true\"\nfactor = "),
        ("kind = \"fault\"", "kind = \"bug\""),
        ("starts = \"14:00\"", ""),
        ("[[factor]]", "[[service]]\nname = \"a\"\nretry = 1\n[[factor]]"),
        ("[[factor]]", "[[rule]]\naction = \"heal\"\n[[factor]]"),
        (
            "[[factor]]",
            "[[rule]]\nwhen = \"true\"\naction = \"configure-control-plane\"\nset = { retries = 1 }\n[[factor]]",
        ),
    ] {
        let text = new.replacen(old, wrong, 1);
        assert!(harness_scenario::Scenario::parse("a", "a", &text).is_err(), "{wrong}");
        texts.push((false, text));
    }
    texts.push((
        true,
        SMALL.replace("\"3.2.9\", \"3.4\"", "\"3.2.9\", 3.4").replace("count = 1", "count = \"1\""),
    ));
    for directory in ["include", "policies"] {
        for file in root.join("../scenario/builtin").join(directory).read_dir().expect(directory) {
            let text = std::fs::read_to_string(file.expect("an entry").path());
            texts.push((true, text.expect("a file")));
        }
    }
    texts.push((true, new.clone() + "\n[[workload.journey]]\nname = 'app-feed'\nrate = 9"));
    for (is_valid, text) in [
        (true, "include = ['a.toml', 'b.toml']\nversions.remove = 'etcd'"),
        (true, "step = [{ match = { act = 'day' }, remove = true }]"),
        (false, "step = [{ action = 'kill' }]"),
        (false, "service = [{ name = 'a', replica = 1 }]"),
        (false, "title = 'nothing else'"),
        (false, "policy = [{ doc = 'no name' }]"),
        (false, "seed = 1\npolicy = [{ name = 'a' }]"),
    ] {
        texts.push((is_valid, text.to_owned()));
    }
    assert_validity(&folder, &schema, &texts);
}

#[test]
fn schema_of_test_settings_describes_each_key_and_rejects_mistakes() {
    let folder = Folder::new("test-schema");
    let (text, _) = succeed(&["schema", "test"]);
    for (key, schema) in parse(&text)["properties"].as_object().expect("keys") {
        assert!(schema["description"].as_str().is_some_and(|it| it.len() > 10), "{key}");
    }
    if !has_validator() {
        return;
    }
    std::fs::write(folder.path("schema"), text).expect("a file");
    let texts = [
        (true, include_str!("../stored/1ebddd0d/anatomy.toml")),
        (
            true,
            "command = './manager'\ninstall = 'crd'\nfaults = ['drop-connections']\ndate = 2026-03-01",
        ),
        (false, "comand = './manager'"),
        (false, "faults = ['kil']"),
        (false, "skip-check = ['deletion']"),
        (false, "workload = [{ aply = 'a' }]"),
        (false, "[[check]]\nname = 'a'"),
        (false, "timeout = 5"),
    ];
    assert_validity(
        &folder,
        &folder.path("schema"),
        &texts.map(|(is_valid, text)| (is_valid, text.to_owned())),
    );
}

#[test]
fn bash_completes_commands_options_and_values() {
    let complete = |line: &str| {
        let script = format!(
            "source <(anatomy completions bash); COMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); \
             _anatomy anatomy ${{COMP_WORDS[-1]}} ${{COMP_WORDS[-2]}}; echo ${{COMPREPLY[@]}}"
        );
        shell(&format!("bash -c '{script}'")).output.trim().to_owned()
    };
    assert_eq!(complete("anatomy ans"), "answer");
    assert_eq!(complete("anatomy fuzz --prog"), "--program");
    assert_eq!(complete("anatomy test --faults lost-"), "lost-answer lost-node");
    for name in ["zsh", "fish", "powershell", "elvish"] {
        assert!(succeed(&["completions", name]).0.contains("worker-timeout"), "{name}");
    }
}
