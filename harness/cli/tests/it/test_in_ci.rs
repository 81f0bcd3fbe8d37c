//! What `anatomy test` does for a job of a CI system and for its reader: signals, programs, ranks and earlier entries.

use harness_scenario::mark::COMMENT;

use crate::real_programs::{can_run, can_run_python};
use crate::test_command::shell;

#[test]
fn finding_is_printed_when_it_is_met_and_sigterm_writes_all_results() {
    if !can_run_python() {
        return;
    }
    // The first schedule loses `b`. A later one lets the program compute for ever, so that the test cannot end.
    let program = "import time\nfrom api import *\n\
                   if not call('POST', MAPS, {'metadata': {'name': 'a'}}): time.sleep(1e6)\n\
                   while not call('POST', MAPS, {'metadata': {'name': 'b'}}): exec('while True: pass')\n\
                   time.sleep(1e6)";
    let line = format!(
        r#"cp python/api.py "$OUT" && cd "$OUT" && cat > p.py <<'END'
{program}
END
        anatomy test --jobs 1 --timeout 10s --faults kill,server-error --keep-going --busy-limit 1h \
            --json r.json --junit r.xml --html r.html -- python3 -B p.py >report 2>log &
        until grep -qs '^finding: .*b is missing' log; do kill -0 $! || exit 1; sleep 0.05; done
        kill -s TERM $!; wait $!; echo "status $?"; cat report r.json r.xml; grep '<h1>' r.html"#
    );
    let parts = [
        "status 143\n",
        "the program is killed after POST configmaps/default/a",
        "\nthe test was interrupted by SIGTERM\n",
        "\"verdict\": \"failed\",\n  \"interrupted\": \"SIGTERM\"",
        r#" type="interrupted">"#,
        r#" type="end-state">"#,
        " new finding",
    ];
    shell(&line).assert(0, &parts);
}

#[test]
fn time_that_is_over_ends_the_runs_without_faults_and_is_no_success() {
    if !can_run_python() {
        return;
    }
    // Each run starts the program once.
    let line = r#"anatomy test --max-time 1ms --timeout 10s --without-namespaces -- sh -c "echo >> $OUT/runs; exec python3 -B python/reads_first.py"
        echo "status $?, runs $(wc -l < "$OUT/runs")""#;
    shell(line).assert(0, &["time ran out during the baseline runs", "status 2, runs 1\n"]);
}

#[test]
#[ignore = "slow"]
fn moment_names_its_program_and_so_does_the_timeline() {
    if !can_run_python() {
        return;
    }
    let program = "python3 -B python/reads_first.py";
    let test = format!(
        "anatomy test --install pods/administrator.yaml --install pods/second.yaml --timeout 10s \
         --image 'operator={program}' --image 'second={program}'"
    );
    let parts = [
        "second: GET secrets/default → 500  ← server-error",
        "operator: GET secrets/default → 200",
    ];
    shell(&format!("{test} --replay 'server-error@second:GET secrets/default'")).assert(0, &parts);
}

#[test]
fn exit_after_a_simulated_init_container_proposes_its_image() {
    if !can_run() {
        return;
    }
    let ended = shell("anatomy test --install pods/prepared.yaml --image operator=sh");
    ended.assert(1, &["the init container `fill` was only simulated", "--image bundle=COMMAND"]);
    assert!(!ended.output.contains("--skip-check"), "{}", ended.output);
}

#[test]
#[ignore = "slow"]
fn race_is_one_finding_of_a_test_that_keeps_going_and_its_line_accepts_it() {
    if !can_run_python() {
        return;
    }
    let test = |options: &str| {
        let workload = "--install manifests/farms.yaml --apply manifests/farm-1.yaml --timeout 10s";
        shell(&format!(
            "anatomy test {workload} --schedules 1 {options} -- python3 -B python/races.py --faulty"
        ))
    };
    let result = test("--keep-going --json").json();
    assert_eq!(
        [&result["failure"]["check"], &result["failure"]["basis"]],
        ["races", "object"],
        "{result}"
    );
    assert_eq!(result["coverage"]["summary"]["single"], 1);
    test("--skip-check races").assert(0, &[r#".status.phase is "Pending" or "Running""#]);
}

#[test]
#[ignore = "slow"]
fn entries_of_the_second_release_accept_findings_that_are_now_worded_otherwise() {
    if !can_run_python() {
        return;
    }
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/4fa67815/worded.accepted.toml");
    for (options, program, note) in [
        (
            "--name revisions --install manifests/farms.yaml --apply manifests/farm-1.yaml \
             --apply manifests/farm-2.yaml --replay 'downtime@POST configmaps/default/first'",
            "numbers_revisions.py",
            "of which 1 occurred",
        ),
        (
            "--name addresses --apply manifests/services-1.yaml --apply manifests/services-2.yaml \
             --replay 'kill@POST configmaps/default/first, kill@PATCH services/default/a/status'",
            "assigns_addresses.py --faulty",
            "also fails a newer check: assignments: services/default/",
        ),
    ] {
        let line = format!(
            r#"cp -r python manifests "$OUT" && cd "$OUT" && cp '{stored}' anatomy.accepted.toml &&
            anatomy test {options} --timeout 10s --accept -- python3 -B python/loses_child.py python/{program}"#
        );
        shell(&line).assert(0, &["0 findings added to anatomy.accepted.toml, and 0 removed", note]);
    }
}

#[test]
fn sighup_writes_the_results_unless_it_is_ignored() {
    if !can_run_python() {
        return;
    }
    for (start, signals, status, name) in [
        ("env --default-signal=HUP", "HUP", "status 129\n", "SIGHUP"),
        ("nohup", "HUP TERM", "status 143\n", "SIGTERM"),
    ] {
        // The program computes for ever, so only a signal ends the test.
        let line = format!(
            r#"cd "$OUT"
            {start} anatomy test --busy-limit 1h --json r.json --junit r.xml -- python3 -c 'while True: pass' 2>log &
            until grep -qs '^running the baseline' log; do kill -0 $! || exit 1; sleep 0.05; done
            for signal in {signals}; do kill -s $signal $!; done
            wait $!; echo "status $?"; cat r.json r.xml"#
        );
        let key = format!(r#""interrupted": "{name}""#);
        shell(&line).assert(0, &[status, &key, r#" type="interrupted">"#]);
    }
}

#[test]
fn wrong_usage_leaves_no_earlier_pass_and_touches_no_other_file() {
    let json = r#"{"format": 1, "generated_by": "anatomy", "verdict": "passed"}"#;
    let page = format!("<!doctype html>\n{COMMENT}\n<title>a: anatomy findings</title>");
    for (text, is_result) in [
        (json.to_owned(), true),
        (page.clone(), true),
        (json.replace("anatomy", "me"), false),
        (json.replace('1', "2"), false),
        (json.replace("verdict", "scenario"), false),
        (page.replace(COMMENT, ""), false),
        (page.replace("findings", "report"), false),
    ] {
        for options in ["--json r --wrong", "--html=r --install missing -- true"] {
            let line = format!(
                r#"cd "$OUT"; printf %s '{text}' >r; anatomy test {options}; echo $?; cat r"#
            );
            let left = if is_result { "" } else { &text };
            assert_eq!(shell(&line).output, format!("2\n{left}"), "{options}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn earlier_pass_survives_neither_a_full_disk_nor_lost_workers() {
    if !can_run_python() {
        return;
    }
    for (trouble, options, status, message) in [
        ("cat /dev/zero >small/filler", "-- false", 2, "No space left"),
        ("while touch small/$((n += 1)); do :; done", "-- false", 2, "No space left"),
        (":", "--schedules 1 --through false -- python3 -B $program", 1, "worker"),
    ] {
        let line = format!(
            r#"unshare -Urm sh <<'END'
            program="$PWD/python/reads_first.py"
            cd "$OUT" && mkdir small && mount -t tmpfs -o size=512k,nr_inodes=16 none small || exit 9
            echo '{{"format": 1, "generated_by": "anatomy", "verdict": "passed", "notes": ["STALE"]}}' >small/r.json
            printf '<?xml?>\n{COMMENT}\n<testsuites><testsuite name="anatomy test"/>STALE</testsuites>' >small/r.xml
            printf '<!doctype html>\n{COMMENT}\n<html><title>STALE: anatomy findings</title></html>' >small/r.html
            {{ {trouble}; }} 2>/dev/null
            anatomy test --timeout 10s --json small/r.json --junit small/r.xml --html small/r.html {options} </dev/null
            echo "status $?, stale: $(grep -l STALE small/r.*)."
END"#
        );
        shell(&line).assert(0, &[&format!("status {status}, stale: ."), message]);
    }
}
