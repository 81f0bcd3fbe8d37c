//! `anatomy test` with the small Python programs of `tests/executables`, and the tutorial.

mod cache;
mod isolation;
mod untested;

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use test_support::manual as pages;

use crate::real_programs::{can_run, can_run_python};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// A test of `buckets.py`, without the command.
const BUCKETS: &str = "anatomy test --install manifests/crd.yaml --apply manifests/blue.yaml \
                       --stand-in 'cloud:8080/buckets=python3 python/cloud.py' --timeout 2m";

pub struct Ended {
    status: i32,
    pub output: String,
    messages: String,
}

impl Ended {
    pub fn assert(&self, status: i32, parts: &[&str]) {
        let text = format!("{}{}", self.output, self.messages);
        assert_eq!(self.status, status, "{text}");
        for part in parts {
            assert!(text.contains(part), "{part:?} is not in:\n{text}");
        }
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.output).expect(&self.messages)
    }
}

/// Runs a line of the shell in `tests/executables`, with `anatomy` on the `PATH` and an empty folder `$OUT`.
pub fn shell(line: &str) -> Ended {
    let folder = Path::new(env!("CARGO_BIN_EXE_anatomy")).parent().unwrap();
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
    let out = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command
        .args(["-c", line])
        .current_dir(format!("{ROOT}/tests/executables"))
        .stdin(Stdio::null());
    for name in ["ANATOMY_SEED", "ANATOMY_JOBS", "ANATOMY_SCHEDULES"] {
        command.env_remove(name);
    }
    let ended = command.env("PATH", path).env("OUT", out.path()).output().unwrap();
    let [output, messages] = [ended.stdout, ended.stderr].map(|it| String::from_utf8(it).unwrap());
    Ended { status: ended.status.code().unwrap(), output, messages }
}

#[test]
#[ignore = "slow"]
fn bucket_created_twice_is_found_and_the_printed_command_replays_it() {
    if !can_run_python() {
        return;
    }
    let line =
        format!("{BUCKETS} --faults lost-answer --json -- python3 python/buckets.py --faulty");
    let ended = shell(&line);
    ended.assert(1, &["outside/cloud", "operator | creating the bucket <sky>"]);
    let failure = &ended.json()["failure"];
    assert_eq!(
        (&failure["faults"][0], &failure["repeatable"]),
        (&"lost-answer".into(), &true.into())
    );
    let replay = failure["command"].as_str().unwrap();
    shell(replay).assert(1, &[failure["title"].as_str().unwrap(), "cloud | 127.0.0.1"]);
    shell(&replay.replace(" --faulty", "")).assert(0, &["← lost-answer", "no violation"]);

    let through = shell(&line.replace("--json", "--json --jobs 2 --through 'env WORKER=1'")).json();
    assert_eq!(&through["failure"], failure);
}

#[test]
#[ignore = "slow"]
fn shards_through_workers_add_up_to_all_schedules() {
    if !can_run_python() {
        return;
    }
    let count = |shard: &str| {
        let options = format!("--schedules 3 --shard {shard} --json");
        let result = shell(&format!("{BUCKETS} {options} -- python3 python/buckets.py")).json();
        assert_eq!(
            (&result["format"], &result["verdict"]),
            (&1.into(), &"passed".into()),
            "{result}"
        );
        result["coverage"]["summary"]["single"].as_u64().unwrap()
    };
    assert_eq!((count("0/2"), count("1/2 --through env --jobs 1")), (2, 1));
}

#[test]
fn lost_workers_are_a_failure_and_no_wrong_usage() {
    if !can_run_python() {
        return;
    }
    let options = "--schedules 1 --through false";
    let ended = shell(&format!("{BUCKETS} {options} -- python3 python/buckets.py"));
    ended.assert(1, &["workers returned no result"]);
}

#[test]
fn settings_saved_on_windows_refer_to_their_folder_and_their_check_fails_in_junit() {
    if !can_run_python() {
        return;
    }
    let settings = r#"Command = "python3 python/buckets.py"
install = "-"
timeout = "1m"
workload = [{ apply = "manifests/blue.yaml" }, { delete = "manifests/blue.yaml" }]
[[stand_in]]
name = "cloud"
port = 8080
command = ["python3", "python/cloud.py"]
state = "/buckets"
[[check]]
name = "No <orphans>"
expression = "outside.cloud.buckets.size() == objects.widgets.size()""#;
    let line = format!(
        r#"cp -r python manifests "$OUT" && cd "$OUT/python" &&
        printf '\357\273\277%s' '{}' > ../anatomy.toml &&
        anatomy test --config ../anatomy.toml --junit < ../manifests/crd.yaml"#,
        settings.replace('\n', "\r\n")
    );
    let ended = shell(&line);
    ended.assert(1, &[]);
    let document = roxmltree::Document::parse(&ended.output).unwrap();
    let failure = document.descendants().find(|node| node.has_tag_name("failure")).unwrap();
    assert_eq!(failure.attribute("type"), Some("No <orphans>"));
    assert!(failure.text().unwrap().contains("creating the bucket <sky>"), "{}", ended.output);
}

#[test]
fn program_that_exits_fails_with_its_last_lines() {
    if !can_run() {
        return;
    }
    shell(r#"anatomy test -- sh -c 'printf "\033[31mcannot start"; exit 3'"#)
        .assert(1, &["exit status 3", "operator | cannot start\n"]);
}

#[test]
fn program_that_would_wait_in_real_time_ends_the_test_with_a_sentence() {
    if !can_run_python() {
        return;
    }
    // `semtimedop` with a time limit.
    let call = "import ctypes; ctypes.CDLL(None).syscall(220, -1, None, 1, bytes([1] * 16))";
    shell(&format!("anatomy test -- python3 -c '{call}'")).assert(2, &["calls semtimedop"]);
}

#[test]
#[ignore = "slow"]
fn program_without_namespaces_runs_after_a_warning() {
    if !can_run_python() {
        return;
    }
    let options = BUCKETS.replace("8080", &free_port().to_string());
    shell(&format!("{options} --without-namespaces --schedules 2 -- python3 python/buckets.py"))
        .assert(0, &["it can reach the real network", "no violation in 3 runs"]);
}

#[test]
#[ignore = "slow"]
fn operator_runs_under_the_default_seccomp_profile_of_docker() {
    if !can_run_python() {
        return;
    }
    let refused =
        format!("python3 python/docker_profile.py {BUCKETS} -- python3 python/buckets.py");
    shell(&refused).assert(2, &["seccomp=unconfined", "--without-namespaces"]);
    let test = |denied: &str| {
        let options = BUCKETS.replace("8080", &free_port().to_string()) + " --without-namespaces";
        shell(&format!(
            "python3 python/docker_profile.py {denied} {options} --schedules 2 -- python3 python/buckets.py"
        ))
    };
    test("").assert(0, &["it can reach the real network", "no violation in 3 runs"]);
    for call in ["pidfd_getfd", "close_range"] {
        test(&format!("--deny {call}")).assert(2, &[call, "--cap-add SYS_PTRACE"]);
    }
}

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

#[test]
fn misspelt_resource_in_a_check_is_no_empty_list() {
    if !can_run_python() {
        return;
    }
    let options = "--check 'objects.widget.all(it, false)'";
    shell(&format!("{BUCKETS} {options} -- python3 python/buckets.py"))
        .assert(2, &["widget, in: objects.widget"]);
    shell(&format!(
        "{BUCKETS} --always 'objects.widget.all(it, true)' -- python3 python/buckets.py"
    ))
    .assert(2, &["widget, in: objects.widget"]);
}

#[test]
fn kustomization_gives_what_kustomize_would_build_or_an_error() {
    if !can_run() {
        return;
    }
    let test = |option: &str, top: &str, base: &str| {
        shell(&format!(
            r#"cd "$OUT" && mkdir base &&
            printf 'resources: [base]\n{top}' >kustomization.yaml &&
            printf 'resources: [a.yaml]\n{base}' >base/kustomization.yaml &&
            echo '{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a,
                annotations: {{config.kubernetes.io/local-config: "true"}}}}}}' >base/a.yaml &&
            anatomy test {option} . -- true"#
        ))
    };
    // kubebuilder generates this key with only comments below it, and kustomize leaves out local objects.
    test("--install", "", "patches:\n# - path: p.yaml").assert(2, &[". has no objects"]);
    test("--install", "commonLabels: {}", "").assert(2, &[". has no objects"]);
    for bases in ["bases: other", "bases: [{path: other}]"] {
        test("--install", "", bases).assert(2, &["`bases` must be a list of paths"]);
    }
    for (option, key, value) in [
        ("--install", "patches", "[{path: p.yaml}]"),
        ("--install", "namespace", "system"),
        ("--install", "components", "[../c]"),
        ("--apply", "images", "[{name: a, newTag: b}]"),
        ("--delete", "namePrefix", "my-"),
        ("--old-command true --old-install", "configMapGenerator", "[{name: a}]"),
    ] {
        let feature = format!("{key}: {value}");
        for ended in [test(option, &feature, ""), test(option, "", &feature)] {
            ended.assert(2, &[&format!("kustomization.yaml: `{key}`"), "kustomize build"]);
        }
    }
}

#[test]
#[ignore = "slow"]
fn service_may_move_to_a_standby_with_another_name_but_not_to_another_application() {
    if !can_run_python() {
        return;
    }
    let test = "anatomy test --install manifests/farms.yaml --apply manifests/farm-1.yaml --nodes 3 --timeout 30s \
                --replay 'evicted-pod@PATCH farms/default/one' -- python3 python/promotes_standby.py";
    shell(test).assert(0, &["the Service db has moved from east to west"]);
    shell(&format!("{test} --faulty"))
        .assert(1, &[r#".spec.selector.app is "west", expected "east""#]);
}

#[test]
#[ignore = "slow"]
fn replay_or_shard_that_tests_less_than_asked_does_not_pass() {
    if !can_run_python() {
        return;
    }
    let test = |options: &str| {
        shell(&format!("anatomy test --timeout 10s {options} -- python3 python/reads_first.py"))
    };
    let (present, gone) =
        ("kill@POST configmaps/default/child", "kill@POST configmaps/default/old");
    test(&format!("--replay '{present}'")).assert(0, &["no violation"]);
    for schedule in [
        gone.to_owned(),
        format!("{present}, {gone}"),
        format!("{gone}, {present}"),
        format!("{present}, {present}#9"),
    ] {
        test(&format!("--replay '{schedule}'")).assert(1, &["was not injected"]);
    }
    let skipped = test(&format!("--skip-check effects --replay '{gone}'"));
    skipped.assert(1, &["nothing was tested", "search again"]);
    for advice in ["accept this finding", "confirm this"] {
        assert!(!skipped.output.contains(advice), "{}", skipped.output);
    }
    test("--replay ''").assert(0, &["the schedule is empty, so only the baseline ran"]);
    for options in ["--shard 2/3", "--shard 9/10 --through env"] {
        test(&format!("--schedules 2 {options}")).assert(2, &["this shard is empty"]);
    }
}

#[test]
fn wrong_use_names_its_cause() {
    if !can_run() {
        return;
    }
    for (options, cause) in [
        ("", "no operator to test"),
        ("-- ./no-such-manager", "cannot start `./no-such-manager`"),
        ("--install nowhere -- true", "cannot read nowhere"),
        ("--install - -- true", "standard input has no objects"),
        ("--apply Cargo.toml -- true", "Cargo.toml"),
        ("--config Cargo.toml", "Cargo.toml: line"),
        ("--faults kil -- true", "lost-answer"),
        ("--without-faults kil -- true", "--without-faults"),
        ("--skip-check all -- true", "end-state"),
        ("--check 'objects.' -- true", "the check `objects.`"),
        ("--replicas 0 -- true", "--replicas"),
        ("--env NAME -- true", "NAME=VALUE"),
        ("--stand-in 'a b:1=true' -- true", "invalid stub name"),
        ("--replay nonsense -- true", "--replay"),
        ("--json --junit -- true", "both write"),
        ("--junit no/such/folder.xml -- true", "--junit no/such/folder.xml"),
    ] {
        let ended = shell(&format!("anatomy test {options}"));
        ended.assert(2, &[cause]);
        assert!(ended.output.is_empty(), "{options}");
    }
}

#[test]
#[ignore = "slow"]
fn tutorial_finds_the_bug_of_its_kopf_project() {
    if !test_support::requires("kopf") || !can_run() {
        return;
    }
    let tutorial = std::fs::read_to_string(format!("{ROOT}/docs/operators/tutorial.md")).unwrap();
    let section = tutorial.split("\n## ").find(|it| it.starts_with("A kopf project")).unwrap();
    let blocks: Vec<_> = pages::blocks(section).iter().map(|it| (it.language, it.text)).collect();
    let [("python", source), ("sh", command), ("text", report), ..] = blocks[..] else {
        panic!("{blocks:?}")
    };
    assert!(
        std::fs::read_to_string(format!("{ROOT}/tests/executables/kopf/faulty.py"))
            .unwrap()
            .contains(source)
    );
    let ended = shell(command);
    ended.assert(1, &[]);
    // The times of an executable are not guaranteed to repeat.
    let (finding, _) = report.split_once("timeline").unwrap();
    assert!(pages::shows(&format!("{finding}…"), &ended.output), "{}", ended.output);
}
