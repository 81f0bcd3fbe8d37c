//! The findings of `anatomy test`: grouping, accepting, false alarms, warnings and results.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::real_programs::can_run_python;
use crate::test_command::shell;

const WISHES: &str =
    "anatomy test --apply manifests/wish-1.yaml --apply manifests/wish-2.yaml --timeout 1m";
const MERGES: &str = "python3 -B python/steps_merged.py";
/// Goes to a copy of the files, so that accepted findings stay out of the checkout.
const COPY: &str = r#"cp -r python manifests "$OUT" && cd "$OUT""#;

/// Returns the results that several commands have printed.
fn results(line: &str) -> Vec<Value> {
    let ended = shell(line);
    let values = serde_json::Deserializer::from_str(&ended.output).into_iter();
    values.collect::<Result<_, _>>().expect(&ended.output)
}

#[test]
#[ignore = "slow"]
fn step_that_the_operator_never_saw_is_tolerated_and_listed() {
    if !can_run_python() {
        return;
    }
    shell(&format!("{WISHES} --schedules 8 -- {MERGES}")).assert(
        0,
        &["no violation in 9 runs", "the program never saw step 1", "only annotations or a status"],
    );
}

#[test]
#[ignore = "slow"]
fn lost_note_with_the_same_differences_stays_a_violation() {
    if !can_run_python() {
        return;
    }
    let ended = shell(&format!("{WISHES} --schedules 8 -- {MERGES} --faulty"));
    let parts = [
        "killed after PATCH configmaps/default/child",
        "never  PATCH configmaps/default/child#2 → 200  ← first difference",
        ".metadata.annotations.example.com/changedAt = ",
        "--keep-going to find more",
    ];
    ended.assert(1, &parts);
    assert!(
        !ended.output.contains("never saw") && ended.output.lines().count() < 30,
        "{}",
        ended.output
    );
}

#[test]
#[ignore = "slow"]
fn accepted_finding_passes_hides_no_other_fault_and_is_reported_when_fixed() {
    if !can_run_python() {
        return;
    }
    let test =
        |options: &str, flags: &str| format!("{WISHES} --json {options} -- {MERGES} {flags}");
    let [kill, errors] = ["--faults kill", "--faults kill,lost-answer --schedules 2"];
    let lines = [
        test(&format!("{kill} --schedules 3 --accept"), "--faulty"),
        // An editor on Windows adds the reason.
        r#"sed -i 's/^reason = ""/reason = "by design"/; s/$/\r/; 1s/^/\xef\xbb\xbf/' anatomy.accepted.toml"#.into(),
        test(errors, "--faulty"),
        test("--faults downtime --schedules 5 --keep-going", "--faulty"),
        test(&format!("{kill} --schedules 1"), ""),
    ];
    let [accepting, known, other, fixed] = &results(&format!("{COPY}; {}", lines.join("; ")))[..]
    else {
        panic!("four results")
    };
    let verdicts = [accepting, known, other, fixed].map(|it| &it["verdict"]);
    assert_eq!(verdicts, ["passed", "passed", "failed", "passed"], "{known} {other}");
    assert_eq!(known["accepted"][0]["reason"], "by design");
    assert_eq!(known["notes"][0], "anatomy.accepted.toml accepts 1 finding, of which 1 occurred");
    assert_eq!(other["failure"]["differences"], known["accepted"][0]["differences"]);
    assert_eq!(fixed["gone"], known["accepted"][0]["differences"]);
}

#[test]
#[ignore = "slow"]
fn replay_and_shard_accept_their_own_findings() {
    if !can_run_python() {
        return;
    }
    let test = |options: &str| format!("{WISHES} --schedules 2 {options} -- {MERGES} --faulty");
    let replay = test("--accept --replay 'kill@PATCH configmaps/default/child'");
    let shard = |options: &str| test(&format!("--faults kill --shard 1/2 {options}"));
    let parts = ["1 finding added", "passed, with 1 accepted finding\na violation in 1 of 2 runs"];
    shell(&format!("{COPY} && {replay} && {}", shard(""))).assert(0, &parts);
    shell(&format!("{COPY} && {replay} && {}", replay.replace("--accept ", "")))
        .assert(1, &["minimal schedule (1 fault)", "this finding is accepted"]);
    shell(&format!("{COPY} && {} && grep -c differs *.toml", shard("--accept")))
        .assert(0, &["1 finding added", "\n1\n", "1 schedule in"]);
}

#[test]
#[ignore = "slow"]
fn each_finding_is_a_case_of_junit_and_a_section_of_the_page() {
    if !can_run_python() {
        return;
    }
    let test = format!("{WISHES} --faults kill --schedules 2 --keep-going --name '<b>'");
    let line = format!(
        r#"cd "$OUT"; for shard in 0 1; do (cd "$OLDPWD"; {test} --shard $shard/2 --html "$OUT/page" \
           --junit "$OUT/$shard" -- {MERGES} --faulty >/dev/null); done
           cat 0 1 page; anatomy test --junit 0 --wrong; cat 0"#
    );
    let ended = shell(&line);
    let (suites, rest) = ended.output.split_once("<!doctype html>").expect(&ended.output);
    let (page, replaced) = rest.split_once("</html>").expect(rest);
    let names = suites.split("<?xml").skip(1).map(|suite| {
        let text = format!("<?xml{suite}");
        let document = roxmltree::Document::parse(&text).expect(suite);
        let case = document.descendants().find(|it| it.has_tag_name("testcase")).expect(suite);
        case.attribute("name").expect(suite).split_once("), ").expect(suite).1.to_owned()
    });
    let finding = "shard 1/2: configmaps/default/child: .metadata.annotations.example.com/changedAt differs, \
                   after kill@PATCH configmaps/default/child";
    assert_eq!(BTreeSet::from_iter(names), ["shard 0/2", finding].map(str::to_owned).into());
    for part in ["<h1>1 new finding</h1>", "Baseline run", "first difference", "&lt;b&gt;"] {
        assert!(page.contains(part), "{part:?} is not in {page}");
    }
    assert!(replaced.contains(r#" type="usage">"#), "{replaced}");
}

#[test]
#[ignore = "slow"]
fn cache_lets_a_test_go_on_and_a_changed_script_begin_anew() {
    if !can_run_python() {
        return;
    }
    let test =
        |options: &str| format!("{WISHES} --cache kept --json {options} -- sh -c 'exec {MERGES}'");
    let change = "echo '# changed' >> python/steps_merged.py".to_owned();
    let lines = [test("--schedules 1"), test("--max-time 1ms"), change, test("--schedules 0")];
    let [first, second, changed] = &results(&format!("{COPY}; {}", lines.join("; ")))[..] else {
        panic!("three results")
    };
    assert_eq!([&first["notes"], &changed["notes"]], [&Value::Array(Vec::new()); 2]);
    let notes = second["notes"].to_string();
    for part in ["and 1 passed schedule", "time ran out after 2 schedules"] {
        assert!(notes.contains(part), "{notes}");
    }
}

#[test]
#[ignore = "slow"]
fn worker_strikes_the_error_path_that_an_earlier_round_has_shown() {
    if !can_run_python() {
        return;
    }
    let test = "anatomy test --timeout 30s --schedules 33 --json --jobs 1 --through env";
    let result = shell(&format!("{test} -- python3 -B python/marks_errors.py")).json();
    let failure = &result["failure"];
    let schedule = "server-error@POST configmaps/default/a, kill@POST configmaps/default/marker";
    assert_eq!(
        (&failure["schedule"], &failure["runs"]),
        (&schedule.into(), &26.into()),
        "{result}"
    );
}

#[test]
#[ignore = "slow"]
fn command_in_a_pod_that_a_kill_prevents_is_found_although_no_object_differs() {
    if !can_run_python() {
        return;
    }
    let test = |flags: &str| {
        let options = "--install pods/administrator.yaml --timeout 30s --faults kill";
        shell(&format!("anatomy test {options} --image 'python3 -B python/initialises.py {flags}'"))
    };
    let parts = ["`echo joined at *` is never executed", "/exec → 101  ← first difference"];
    test("--faulty").assert(1, &parts);
    test("").assert(0, &["no violation in 2 runs"]);
}

#[test]
#[ignore = "slow"]
fn pod_that_restarts_with_a_stale_cache_reads_the_old_object() {
    if !can_run_python() {
        return;
    }
    let program = "python3 -B -c \"import time; from python.api import *; \
                   wish = call('GET', MAPS + '/wish?resourceVersion=0'); \
                   print('read:', wish and wish['data']['level'], flush=True); time.sleep(1e6)\"";
    let image = shlex::try_quote(program).expect("no NUL");
    let options = "--install pods/administrator.yaml --skip-check requests \
                   --replay 'stale-cache@USER-PATCH configmaps/default/wish'";
    shell(&format!("{WISHES} {options} --image {image}")).assert(0, &["| read: 1\n"]);
}

#[test]
fn label_of_an_error_follows_the_timeline_of_a_replay() {
    if !can_run_python() {
        return;
    }
    let test = format!("{WISHES} --check objects.nothing --replay '' -- {MERGES} 2>&1");
    let ended = shell(&test);
    ended.assert(2, &["POST configmaps/default/child", "\nerror: the check"]);
    assert!(!ended.output.starts_with("error"), "{}", ended.output);
}

#[test]
#[ignore = "slow"]
fn probe_for_an_api_group_is_no_finding() {
    if !can_run_python() {
        return;
    }
    let test = "anatomy test --timeout 1m --schedules 4";
    shell(&format!("{test} -- python3 -B python/probes_for_a_group.py"))
        .assert(0, &["no violation"]);
    shell(&format!("{test} --faults broken-group -- python3 -B python/probes_for_a_group.py"))
        .assert(1, &["none of the selected faults applies"]);
}

#[test]
#[ignore = "slow"]
fn command_that_cannot_reach_its_pod_warns_first_and_an_image_reaches_it() {
    if !can_run_python() {
        return;
    }
    let program = "python3 -B python/talks_to_pod.py";
    let ended = shell(&format!("anatomy test --nodes 1 --timeout 1m --schedules 1 -- {program}"));
    ended.assert(0, &["ends with a repeated error", "no answer"]);
    assert!(
        ended.output.starts_with("warning: every connection to a pod fails"),
        "{}",
        ended.output
    );
    let images = format!("--image 'operator={program}' --image 'db=python3 -m http.server 8000'");
    let options = "--install pods/administrator.yaml --timeout 30s --skip-check effects --replay '' --show-state";
    shell(&format!("anatomy test {options} {images}"))
        .assert(0, &["--- # configmaps/default/joined\n"]);
}

#[test]
fn operator_that_ignores_its_workload_fails_unless_that_check_is_skipped() {
    if !can_run_python() {
        return;
    }
    let test = "anatomy test --apply manifests/wish-1.yaml --timeout 30s --schedules 0";
    let program = "python3 -B -c \"import time; from python.api import *; call('GET', MAPS); time.sleep(1e6)\"";
    shell(&format!("{test} -- {program}"))
        .assert(1, &["writes nothing in response to the workload"]);
    shell(&format!("{test} --skip-check reaction -- {program}")).assert(0, &["no violation"]);
    let image = shlex::try_quote(program).expect("no NUL");
    shell(&format!("{test} --install pods/administrator.yaml --image {image}"))
        .assert(1, &["writes nothing in response to the workload", "--skip-check reaction"]);
}

#[test]
fn failed_check_prints_its_values_and_the_state_on_request() {
    if !can_run_python() {
        return;
    }
    let check =
        "objects.configmaps.exists(it, it.metadata.name == 'child' && it.data.level == '3')";
    shell(&format!("{WISHES} --check \"{check}\" --show-state -- {MERGES}")).assert(
        1,
        &[
            "it is default/child\n",
            "it.data.level is \"2\"\n",
            "--- # configmaps/default/child\n",
            "\nkind: ConfigMap\n",
        ],
    );
}

#[test]
#[ignore = "slow"]
fn printed_command_replays_a_fault_at_a_name_with_spaces() {
    if !can_run_python() {
        return;
    }
    let program = r#"
import json, os, time, urllib.request as web
server = json.load(open(os.environ["KUBECONFIG"]))["clusters"][0]["cluster"]["server"]
body = json.dumps({"metadata": {"name": "edit,  and view"}}).encode()
url = server + "/apis/rbac.authorization.k8s.io/v1/clusterroles"
try:
    web.urlopen(web.Request(url, body, {"Content-Type": "application/json"}))
except OSError:
    pass
time.sleep(1e6)
"#;
    let role =
        "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: a b}}";
    let setup = format!(r#"cd "$OUT"; echo '{program}' >p.py; echo '{role}' >r.yaml"#);
    let test = "anatomy test --apply r.yaml --skip-check reaction --timeout 1m --faults server-error --schedules 1 --json";
    let failure = &shell(&format!("{setup}; {test} -- python3 p.py")).json()["failure"];
    assert_eq!(failure["schedule"], "server-error@POST clusterroles/edit,%20%20and%20view");
    let replay = failure["command"].as_str().expect("a command");
    shell(&format!("{setup}; {replay}")).assert(1, &["← server-error", "and view is missing"]);
    let accepted =
        format!("{setup}; {test} --accept -- python3 p.py >first; {test} -- python3 p.py");
    assert_eq!(shell(&accepted).json()["verdict"], "passed");
}
