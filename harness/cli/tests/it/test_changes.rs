//! `anatomy test` with spec changes and upgrades.

mod helm;

use crate::real_programs::can_run_python;
use crate::test_command::{Ended, shell};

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
                { path = '.spec.barnType', values = [{ built = 2026-02-01, roofColor = 'Dark Red' }], broken = [0] }]";
    let ended = shell(&format!(
        "echo \"{file}\" > $OUT/a.toml; {FARMS} --config $OUT/a.toml --through env --jobs 1 --json -- {OPERATOR} a"
    ));
    ended.assert(1, &["has no schema", "--replay 'remove-field@Farm/one .spec.barnType'"]);
    let result = ended.json();
    assert_eq!(
        result["failure"]["details"][0],
        r#".spec.barnType: {"built":"2026-02-01","roofColor":"Dark Red"} → nothing"#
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
#[ignore = "slow"]
fn applied_custom_resource_may_have_empty_keys() {
    if !can_run_python() {
        return;
    }
    shell(&format!(
        "sed 's/type: object,/& properties: {{note: {{type: string}}}},/' manifests/farms.yaml > $OUT/crd.yaml; \
         (cat manifests/farm-1.yaml; echo note:) > $OUT/farm.yaml; \
         anatomy test --install $OUT/crd.yaml --apply $OUT/farm.yaml --schedules 1 --timeout 10s \
         --check 'objects.farms.exists(it, !has(it.note))' -- {OPERATOR} a"
    ))
    .assert(0, &[]);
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

/// Tests one of the operators in `follows_spec.py`.
fn follow(operator: &str, options: &str) -> Ended {
    let test = FARMS.replace("farms.yaml", "farms-typed.yaml");
    shell(&format!("{test} --verbose {options} -- python3 -B python/follows_spec.py {operator}"))
}

#[test]
#[ignore = "slow"]
fn first_change_is_to_the_sample_and_only_a_reason_excuses_it() {
    if !can_run_python() {
        return;
    }
    follow("keeps_size ConnectionRefused", "--mutate --schedules 1")
        .assert(1, &[".data.size is", "a refusal needs a condition type or reason"]);
    follow("keeps_size ResizeNotSupported", "--mutate --schedules 1 --skip-check effects")
        .assert(0, &["1 field refused: .spec.size"]);
}

#[test]
#[ignore = "slow"]
fn status_that_a_change_makes_worse_is_a_finding() {
    if !can_run_python() {
        return;
    }
    follow("loses_replicas", "--mutate --schedules 1")
        .assert(1, &[".status.readyReplicas is 0, expected 3", ".status.endpoint is \"\""]);
}

#[test]
#[ignore = "slow"]
fn path_that_differs_after_every_change_is_one_finding() {
    if !can_run_python() {
        return;
    }
    follow("keeps_first_hash", "--mutate --schedules 3 --keep-going")
        .assert(1, &["3 fields with findings", "also found by 2 other schedules"]);
}

#[test]
#[ignore = "slow"]
fn field_without_effect_is_retried_on_top_of_a_sibling() {
    if !can_run_python() {
        return;
    }
    follow("keeps_target", "--mutate --replay 'remove-field@Farm/one .spec.scaler.target'")
        .assert(1, &["with .spec.scaler.limit set to 2", ".data.target is"]);
}

#[test]
#[ignore = "slow"]
fn installation_that_repeats_an_error_is_neither_a_reference_nor_coverage() {
    if !can_run_python() {
        return;
    }
    for change in ["set-field", "remove-field"] {
        follow("needs_secret", &format!("--mutate --replay '{change}@Farm/one .spec.secretPath'"))
            .assert(
                1,
                &[
                    "nothing was tested",
                    "does not work in a fresh installation",
                    "no Secret /anatomy-a",
                ],
            );
    }
}

#[test]
#[ignore = "slow"]
fn correct_rollouts_pass_with_and_without_nodes() {
    if !can_run_python() {
        return;
    }
    for nodes in ["", "--nodes 1"] {
        follow("rolls_out", &format!("--mutate --schedules 2 {nodes}"))
            .assert(0, &["2 fields covered: .spec.maxSurge, .spec.size"]);
    }
}

#[test]
#[ignore = "slow"]
fn rejected_write_names_the_immutable_field() {
    if !can_run_python() {
        return;
    }
    let old = "--schedules 1 --old-command 'python3 -B python/follows_spec.py names_service db'";
    follow("names_service headless", old)
        .assert(1, &[r#"changing .spec.serviceName "db" → "headless":"#]);
}

/// Upgrades to `chart-2.yaml` from `chart-1.yaml`, after a `sed` script has edited the latter.
fn upgrade_chart(edit: &str, options: &str) -> Ended {
    shell(&format!(
        "sed '{edit}' pods/chart-1.yaml > $OUT/old.yaml; {FARMS} --nodes 1 --verbose \
         --old-install manifests/farms.yaml --old-install pods/administrator.yaml --old-install $OUT/old.yaml \
         --install pods/administrator.yaml --install pods/chart-2.yaml --image 'hook=python3 -B python/hook.py' \
         --old-image 'operator={OPERATOR} a' --image 'operator={OPERATOR} a' {options}"
    ))
}

#[test]
#[ignore = "slow"]
fn upgrade_awaits_hooks_in_order_and_keeps_marked_objects() {
    if !can_run_python() {
        return;
    }
    let options = "--schedules 1 --check 'size(objects.jobs) == 2' \
                   --check 'size(objects.customresourcedefinitions) == 1'";
    upgrade_chart("", options).assert(
        0,
        &["equals a fresh installation", "does not apply the new CustomResourceDefinition barns"],
    );
}

#[test]
#[ignore = "slow"]
fn failed_hook_fails_the_upgrade() {
    if !can_run_python() {
        return;
    }
    upgrade_chart("s/frozen/other/", "--schedules 1")
        .assert(1, &["the pre-upgrade hook Job save failed", "BackoffLimitExceeded"]);
    upgrade_chart("s/: keep/: none/", "--schedules 1")
        .assert(1, &["the post-upgrade hook Job verify failed"]);
}

#[test]
#[ignore = "slow"]
fn hook_that_fails_because_of_a_fault_runs_again() {
    if !can_run_python() {
        return;
    }
    upgrade_chart("", "--replay 'server-error@GET configmaps/default/frozen'")
        .assert(0, &["→ 500", "no violation"]);
}
