//! The laws of every run hold for the first random scenarios.

#[test]
#[ignore = "slow"]
fn first_random_scenarios_break_no_law() {
    let folder = concat!(env!("CARGO_TARGET_TMPDIR"), "/laws");
    let output = crate::program::anatomy(&["verify", "--random", "12", "--out", folder]);
    let page = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{page}{}", String::from_utf8_lossy(&output.stderr));
    let rows: Vec<_> = page.lines().skip(3).map(|row| row.split_whitespace().take(2)).collect();
    assert_eq!(rows.len(), harness_explore::laws::Law::ALL.len() + 5, "{page}");
    for mut row in rows {
        assert_ne!(row.next(), Some("0"), "a law applied to no scenario: {page}");
        assert_eq!(row.next(), Some("0"), "{page}");
    }
}

#[test]
#[ignore = "slow"]
fn explanation_of_a_planted_pair_has_both_causes_the_mechanism_and_the_repair() {
    let directory = concat!(env!("CARGO_TARGET_TMPDIR"), "/pairs");
    let arguments = ["verify", "--random", "4..5", "--pairs", "--out", directory, "--json=-"];
    let output = crate::program::anatomy(&arguments);
    let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let laws = result["laws"].as_array().expect("a list");
    let held = Vec::from_iter(laws.iter().map(|law| law["held"].as_u64()));
    assert_eq!(held, [Some(1); 3], "{}", String::from_utf8_lossy(&output.stderr));
}

/// In case 1709, a request waits across the hour between two acts.
#[test]
#[ignore = "slow"]
fn outage_does_not_last_through_the_time_between_acts() {
    let directory = concat!(env!("CARGO_TARGET_TMPDIR"), "/gap");
    crate::small::succeed(&["verify", "--random", "1709..1710", "--out", directory]);
}

/// In case 204, a rollback recreates slow pods. In case 170, the repair restarts an overloaded apiserver.
/// In cases 1044 and 1642, that restart comes just before a waiting request times out.
#[test]
#[ignore = "slow"]
fn repair_that_also_fails_requests_is_not_taken_for_the_cause() {
    let directory = concat!(env!("CARGO_TARGET_TMPDIR"), "/repairs");
    for case in ["204..205", "170..171", "1044..1045", "1642..1643"] {
        let arguments = ["verify", "--random", case, "--stories", "--out", directory, "--json=-"];
        let output = crate::program::anatomy(&arguments);
        let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(result["laws"][0]["held"], 1, "{}", String::from_utf8_lossy(&output.stderr));
    }
}

/// In these cases, a service fails half of its requests, which is the threshold of an outage.
#[test]
#[ignore = "slow"]
fn story_is_true_at_the_threshold_of_an_outage() {
    let directory = concat!(env!("CARGO_TARGET_TMPDIR"), "/threshold");
    for case in ["50..51", "510..511"] {
        let arguments = ["verify", "--random", case, "--stories", "--out", directory, "--json=-"];
        let output = crate::program::anatomy(&arguments);
        let result: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(result["laws"][0]["held"], 1, "{}", String::from_utf8_lossy(&output.stderr));
    }
}
