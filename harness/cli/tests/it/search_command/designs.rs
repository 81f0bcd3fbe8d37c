//! The ten services of `tests/programs/designs`.

use std::process::Output;

use crate::real_programs::can_run_python;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/programs/designs");
const NAMES: [&str; 10] = [
    "cache", "etags", "graphql", "jobs", "jsonrpc", "login", "payments", "quota", "uploads",
    "upserts",
];

/// Returns the services for which a default search has a finding.
fn blamed(bug: u8) -> Vec<&'static str> {
    let has_finding = |name: &&str| {
        let store = if *name == "cache" { "--redis redis" } else { "" };
        let line = format!(
            "search {store} --program 'api=python3 {name}.py serve' --env BUG={bug} --json - -- python3 {name}.py test"
        );
        let mut command = crate::program::command();
        command.args(shlex::split(&line).expect("a command line")).current_dir(DIRECTORY);
        let Output { stdout, stderr, .. } = command.output().expect("the program starts");
        let results: serde_json::Value = serde_json::from_slice(&stdout)
            .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&stderr)));
        assert!(results["runs"].as_u64() > Some(1), "{name}: {results:#}");
        results["verdict"] == "failed"
    };
    NAMES.into_iter().filter(has_finding).collect()
}

#[test]
#[ignore = "slow"]
fn each_planted_bug_of_the_ten_designs_is_found() {
    if can_run_python() && test_support::requires("redis-server") {
        assert_eq!(blamed(1), NAMES);
    }
}

#[test]
#[ignore = "slow"]
fn none_of_the_ten_correct_designs_is_blamed() {
    if can_run_python() && test_support::requires("redis-server") {
        assert_eq!(blamed(0), [""; 0]);
    }
}
