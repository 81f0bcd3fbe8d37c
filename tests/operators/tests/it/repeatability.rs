//! A run with a controller depends only on its seed, in one process and in two.

use std::process::Command;

use example_operators::shards;
use serde_json::json;

use crate::create_parent;

/// The variable that marks the second process.
const IS_SECOND: &str = "ANATOMY_SECOND_PROCESS";
/// The beginning of a line with a digest.
const LINE: &str = "digest ";

/// Runs each seed twice and returns its digest. The test fails if the two runs differ.
fn digests(seeds: u64) -> Vec<String> {
    let digest = |seed| {
        let test = anatomy::operator(shards::run)
            .workload(|client| create_parent(client, "shards", json!({ "shards": "3" })));
        let summary = test.seed(seed).schedules(0).run();
        format!("{LINE}{seed} {}", summary.expect("no violation").digest)
    };
    (0..seeds).map(digest).collect()
}

/// `ANATOMY_SEEDS=100` compares 100 seeds.
#[test]
fn digest_of_a_seed_is_equal_in_two_processes() {
    let seeds = std::env::var("ANATOMY_SEEDS").map_or(3, |text| text.parse().expect("a number"));
    let digests = digests(seeds);
    if std::env::var_os(IS_SECOND).is_some() {
        // The test harness may have written the name of the test into this line.
        println!("\n{}", digests.join("\n"));
        return;
    }
    let name = std::thread::current().name().expect("the name of the test").to_owned();
    let output = Command::new(std::env::current_exe().expect("this program"))
        .args([&name, "--include-ignored", "--exact", "--nocapture", "--test-threads=1"])
        .env(IS_SECOND, "yes")
        .output()
        .expect("this program starts again");
    let output = String::from_utf8_lossy(&output.stdout);
    let others: Vec<_> = output.lines().filter(|line| line.starts_with(LINE)).collect();
    assert_eq!(digests, others);
    println!("{seeds} seeds have equal digests in two processes");
}
