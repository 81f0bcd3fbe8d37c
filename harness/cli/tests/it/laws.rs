//! The laws of every run hold for the first random scenarios.

#[test]
#[ignore = "slow"]
fn first_random_scenarios_break_no_law() {
    let folder = concat!(env!("CARGO_TARGET_TMPDIR"), "/laws");
    let output = crate::program::anatomy(&["verify", "--random", "12", "--out", folder]);
    let page = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{page}{}", String::from_utf8_lossy(&output.stderr));
    let rows: Vec<_> = page.lines().skip(3).map(|row| row.split_whitespace().take(2)).collect();
    assert_eq!(rows.len(), harness_explore::laws::Law::ALL.len() + 2, "{page}");
    for mut row in rows {
        assert_ne!(row.next(), Some("0"), "a law applied to no scenario: {page}");
        assert_eq!(row.next(), Some("0"), "{page}");
    }
}
