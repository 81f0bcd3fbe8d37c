//! `anatomy test` with spec changes and upgrades.

use crate::real_programs::can_run_python;
use crate::test_command::shell;

const FARMS: &str =
    "anatomy test --install manifests/farms.yaml --apply manifests/farm-1.yaml --timeout 10s";
const OPERATOR: &str = "python3 -B python/copies_spec.py";

#[test]
#[ignore = "slow"]
fn worker_mutates_with_the_values_of_the_file() {
    if !can_run_python() {
        return;
    }
    let file = "mutate = true\nfield = [{ path = '.spec.size', exclude = true }, \
                { path = '.spec.barnType', values = [{ roofColor = 'Dark Red' }], broken = [0] }]";
    let ended = shell(&format!(
        "echo \"{file}\" > $OUT/a.toml; {FARMS} --config $OUT/a.toml --through env --jobs 1 --json -- {OPERATOR} a"
    ));
    ended.assert(1, &["has no schema", "--replay 'remove-field@Farm/one .spec.barnType'"]);
    let result = ended.json();
    assert_eq!(
        result["failure"]["details"][0],
        r#".spec.barnType: {"roofColor":"Dark Red"} → nothing"#
    );
    let changes = &result["coverage"]["changes"];
    assert_eq!(
        (&changes["fields"][".spec.size"], &changes["possible"]),
        (&"skipped".into(), &4.into())
    );
}

#[test]
#[ignore = "slow"]
fn old_command_runs_until_the_upgrade() {
    if !can_run_python() {
        return;
    }
    let file = "old-command = 'python3 -B copies_spec.py a'\nold-directory = '$PWD/python'";
    let options = "--apply manifests/farm-2.yaml --upgrade-after 1 --replay 'upgrade@from old-version' --show-state";
    shell(&format!(
        "echo \"{file}\" > $OUT/a.toml; {FARMS} --config $OUT/a.toml {options} -- {OPERATOR} b"
    ))
    .assert(1, &["configmaps/default/a should not exist", "size: \"1\"", "size: \"2\""]);
}

#[test]
#[ignore = "slow"]
fn upgrade_replaces_an_image_with_the_same_tag_and_deletes_dropped_manifests() {
    if !can_run_python() {
        return;
    }
    let old = ["manifests/farms", "pods/administrator", "pods/red"]
        .map(|it| format!("--old-install {it}.yaml"));
    let ended = shell(&format!(
        "{FARMS} --install pods/administrator.yaml --image '{OPERATOR} b' --old-image '{OPERATOR} a' {} --nodes 1 \
         --check '!objects.configmaps.exists(it, has(it.data) && has(it.data.color))' --schedules 1 --json",
        old.join(" ")
    ));
    ended.assert(1, &["after the upgrade"]);
    assert_eq!(
        ended.json()["failure"]["differences"],
        serde_json::json!(["configmaps/default/a should not exist"])
    );
}

#[test]
fn incomplete_settings_are_wrong_usage() {
    if !can_run_python() {
        return;
    }
    for (options, expected) in [
        ("--old-install manifests/farms.yaml", "an upgrade needs the old operator"),
        ("--old-image true", "use --old-image with --image"),
        ("--old-command true --upgrade-after 2", "the workload ends after step 1"),
        ("--mutate --config $OUT/a.toml", "the field `a` needs either"),
    ] {
        shell(&format!(
            "echo \"field = [{{ path = 'a' }}]\" > $OUT/a.toml; {FARMS} {options} -- true"
        ))
        .assert(2, &[expected]);
    }
}
