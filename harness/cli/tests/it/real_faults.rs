//! Commands as faults, roles, damaged files, and the assertions of programs.

use serde_json::{Value, json};

use super::program::{anatomy, assert_rejected};
use super::real_programs::{can_run, file, run, texts};
use super::shop::Shop;
use super::small::Folder;
use super::test_command::shell;
use super::test_containers::run_pod;

/// Two servers that count their starts and stop in order. The second is the leader.
const SERVERS: &str = r#"
world = "machines"
role = [{ name = "leader", command = "[ $NUMBER = 2 ] && [ -e /tmp/up ]" }, { name = "vacant", command = "false" }, { name = "slow", on = "server-1", command = "sleep 2" }, { name = "noisy", on = "server-1", command = "echo Refused; false" }]
file = [{ path = "log/a.wal", text = "0123456789" }, { path = "log/empty.wal", text = "" }]

[[machine]]
name = "server"
count = 2
command = "trap 'exit 0' TERM; echo >> starts; sync; touch /tmp/up; sleep 1000 & wait"
"#;

/// Runs steps on the servers, and then a check on each that has to succeed. Returns the outcome.
fn passes(name: &str, steps: &[&str], checks: [&str; 2]) -> Value {
    let check = |(n, command): (u32, &str)| {
        format!("[[check]]\nname = 'c{n}'\non = 'server-{n}'\ncommand = {command:?}\n")
    };
    let (folder, checks) = (Folder::new(name), String::from_iter((1..).zip(checks).map(check)));
    let (status, outcome) = run(&[&file(&folder, &format!("{SERVERS}{checks}"), steps)]);
    assert_eq!((status, &outcome["violations"]), (0, &json!([])), "{}", outcome["timeline"]);
    outcome
}

fn results(outcome: &Value) -> Vec<&str> {
    let steps = outcome["steps"].as_array().expect("a list").iter();
    steps.map(|it| it["why"].as_str().filter(|it| !it.is_empty()).unwrap_or("effect")).collect()
}

#[test]
fn command_signals_the_program_of_a_role_which_starts_again() {
    if !can_run() {
        return;
    }
    let steps = [
        "at = '+1s', action = 'command', on = 'leader', command = 'kill -TERM 1; sleep 100'",
        "at = '+4s', action = 'power-off', on = 'leader'",
        "at = '+5s', action = 'power-on', on = 'leader'",
        "at = '+7s', action = 'kill', on = 'vacant'",
        "at = '+8s', action = 'command', on = 'server-1', command = 'echo No; exit 3'",
    ];
    let starts = ["[ $(wc -l < starts) = 1 ]", "[ $(wc -l < starts) = 3 ]"];
    let outcome = passes("faults-role", &steps, starts);
    let failure = "on server-1, `echo No; exit 3` ends with exit status 3: No";
    assert_eq!(
        results(&outcome),
        ["effect", "effect", "effect", "no machine has the role vacant", failure]
    );
    assert_eq!(outcome["steps"][0]["machines"], json!(["server-2"]));
    assert_eq!(passes("faults-role", &steps, starts)["digest"], outcome["digest"]);
}

#[test]
fn vacant_role_shows_how_its_command_has_failed() {
    if !can_run() {
        return;
    }
    let steps =
        ["at = '+1s', action = 'kill', on = 'slow'", "at = '+4s', action = 'kill', on = 'noisy'"];
    assert_eq!(
        results(&passes("faults-vacant", &steps, ["true"; 2])),
        [
            "no machine has the role slow; on server-1, its command has not ended within 1 s",
            "no machine has the role noisy; on server-1, its command ends with exit status 1: Refused"
        ]
    );
}

#[test]
fn command_is_undone_after_its_duration_a_power_loss_or_the_scenario() {
    if !can_run() {
        return;
    }
    let steps = [
        "at = '+1s', action = 'command', on = 'server', duration = '2500ms', \
         command = 'sleep 500 & echo $! > /tmp/pid', undo = 'date +%S >> undone; kill $(cat /tmp/pid) && echo killed >> undone; sync'",
        "at = '+2s', action = 'power-off', on = 'server-2'",
        "at = '+6s', action = 'power-on', on = 'server-2'",
        "at = '+8s', action = 'command', on = 'server-1', command = 'true', undo = 'sleep 30; echo last >> undone'",
    ];
    let checks = ["[ \"$(echo $(cat undone))\" = '03 killed last' ]", "[ $(cat undone) = 06 ]"];
    let outcome = passes("faults-undo", &steps, checks);
    assert_eq!(texts(&outcome, "command.undone").len(), 2);
    assert_eq!(texts(&outcome, "scenario.ended").len(), 1);
}

#[test]
fn file_has_one_flipped_bit_or_a_cut_end() {
    if !can_run() {
        return;
    }
    let steps = [
        "at = '+1s', action = 'flip-bit', on = 'server-1', file = '*.wal'",
        "at = '+2s', action = 'power-off', on = 'server'",
        "at = '+3s', action = 'truncate-file', on = 'server-2', file = '/data/log/*'",
        "at = '+4s', action = 'flip-bit', on = 'server', file = '*empty*'",
    ];
    let checks = [
        "[ $(printf 0123456789 | cmp -l - log/a.wal | wc -l) = 1 ] && [ $(wc -c < log/a.wal) = 10 ]",
        "printf 0123456789 | cmp - log/a.wal 2>&1 | grep EOF",
    ];
    let outcome = passes("faults-damage", &steps, checks);
    assert!(texts(&outcome, "step.flip-bit")[0].ends_with("of log/a.wal on server-1"));
    assert!(texts(&outcome, "step.truncate-file")[0].contains("is cut from 10 to"));
    assert!(results(&outcome)[3].starts_with("no real program has data in *empty*"));
}

#[test]
fn command_that_does_not_exist_is_wrong_use() {
    if can_run() {
        let (folder, text) = (
            Folder::new("faults-missing"),
            format!("{SERVERS}[[check]]\nname = 'c'\ncommand = 'true'"),
        );
        let file = file(
            &folder,
            &text,
            &["at = '+1s', action = 'command', on = 'leader', command = 'nonesuch'"],
        );
        assert_rejected(&["run", &file], &["the command on server-2", "nonesuch: not found"]);
    }
}

/// Defines `report KIND MESSAGE CONDITION`, which writes a line as the SDKs of Antithesis do. Like the older ones, it
/// truncates the file. `.ci/programs` runs the real SDKs.
const REPORT: &str = r#"report() { printf '{"antithesis_assert": {"assert_type": "%s", "display_type": "%s", "message": "%s", "condition": %s, "hit": true, "must_hit": true, "location": {"file": "a.go", "begin_line": 7}}}\n' $1 $1 $2 $3 > $ANTITHESIS_SDK_LOCAL_OUTPUT; }"#;

#[test]
fn search_finds_a_declared_fault_by_an_assertion_and_lists_an_unmet_one() {
    if !can_run() {
        return;
    }
    let text = format!(
        r#"world = "machines"
fault = [{{ name = "poison", command = "touch poison" }}]
client = [{{ command = '''{REPORT}; report sometimes never false; report sometimes always true''' }}]
[[machine]]
name = "server"
command = '''{REPORT}; while sleep 5; do [ ! -e poison ] || report always clean false; done'''"#
    );
    let folder = Folder::new("faults-search");
    let (file, cache) = (file(&folder, &text, &[]), folder.path("cache"));
    let output = anatomy(&["fuzz", &file, "--seeds", "4..5", "--budget", "8", "--cache", &cache]);
    let page =
        String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
    for part in
        ["violation: assertion poison ", "always `clean` fails in the command on server, at a.go:7"]
    {
        assert!(page.contains(part), "{part} is not in {output:?}");
    }
    assert!(
        page.contains("sometimes `never`, at a.go:7 ── Faults tried") && !page.contains("`always`"),
        "{page}"
    );
}

#[test]
fn assertion_of_a_pod_is_a_violation_of_its_scenario() {
    if can_run() {
        let shop = Shop::with("assertions", "image = [{ name = 'web', command = 'sh fail.sh' }]");
        shop.write("fail.sh", &format!("{REPORT}; report always sound false; sleep 10000"));
        let (status, outcome) = run(&[&shop.file]);
        let text = outcome["violations"][0]["text"].to_string();
        assert!(status == 1 && text.contains("always `sound` fails in web-"), "{text}");
    }
}

#[test]
fn pod_of_a_scenario_reaches_another_by_exec_and_log_and_its_warning_is_shown() {
    if !can_run() || !test_support::requires("kubectl") {
        return;
    }
    let shop = Shop::with("exec", "image = [{ name = 'tool', command = 'sh' }]");
    let pod = |name: &str, script: &str| {
        let container = json!({ "name": "c", "image": "tool", "args": ["-c", script] });
        let sysctls = json!([{ "name": "net.ipv4.tcp_syncookies", "value": "0" }]);
        let spec = json!({ "containers": [container], "securityContext": { "sysctls": sysctls } });
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name }, "spec": spec })
    };
    let objects = [
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": { "name": "all" },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" },
            "subjects": [{ "kind": "ServiceAccount", "name": "default", "namespace": "shop" }],
        }),
        pod("a", "echo logged; sleep 1000"),
        pod("b", "sleep 20; echo got `kubectl logs a` `kubectl exec a -- hostname`; sleep 1000"),
    ];
    let objects = String::from_iter(objects.map(|it| format!("\n---\n{it}")));
    shop.write("shop.yaml", &format!("{}{objects}", super::shop::MANIFEST));
    let events = shop.folder.join("events").to_string_lossy().into_owned();
    shop.prints("run", &["--events", &events], &["the `sysctls` of the pod shop/a have no effect"]);
    assert!(std::fs::read_to_string(events).expect("a file").contains("got logged a"));
}

#[test]
fn assertion_fails_a_test_of_a_pod_or_of_a_command() {
    if !can_run() {
        return;
    }
    let script = format!("{REPORT}; report always sound false");
    let container =
        json!({ "args": ["-c", script], "securityContext": { "readOnlyRootFilesystem": true } });
    let pod = |options| run_pod("", "sh", json!({ "containers": [container] }), options);
    pod("").assert(
        1,
        &["the assertion always `sound` fails in p, at a.go:7", "--skip-check assertions"],
    );
    pod("--skip-check assertions").assert(0, &[]);

    let command = |reports: &str| {
        shell(&format!(
            "cd $OUT && cat > run.sh <<'END'\n{REPORT}; {reports}; sleep 100000\nEND\n\
             echo '{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}}}' > a.yaml\n\
             anatomy test --apply a.yaml --skip-check requests,effects --timeout 1m --schedules 0 -- sh run.sh"
        ))
    };
    command("report always sound false").assert(1, &["always `sound` fails in operator"]);
    command("report sometimes rare false")
        .assert(0, &["no run satisfied the assertion sometimes `rare`"]);
}

/// A server that answers `ok` while its file is whole, among harmless steps. `HARM` is the planted one.
const PLANTED: &str = r#"title = "A planted step"
world = "machines"
time-zero = 2026-01-01T12:00:00Z
act = [{ name = "day", starts = "12:00", ends = "+120s" }]
workload = { patience = "2s", journey = [{ name = "reads", command = "bash -c 'exec 3<>/dev/tcp/store/7000; grep -q ok <&3'", rate = 0.3, objective = 0.9 }] }
machine = [{ name = "store", command = "exec python3 serve.py" }, { name = "other", command = "exec sleep 10000" }]
file = [{ path = "data", text = "0123456789" }, { path = "serve.py", text = """
import socket
server = socket.create_server(("", 7000))
while True:
    with server.accept()[0] as client:
        client.sendall(b"ok" if open("data", "rb").read() == b"0123456789" else b"bad")
""" }]
step = [
  { act = "day", at = "+10s", actor = "bystander", action = "command", on = "other", command = "true" },
  { act = "day", at = "+19s", actor = "bystander", action = "flip-bit", on = "other", file = "data" },
  { act = "day", at = "+20s", actor = "culprit", on = "store", HARM },
  { act = "day", at = "+40s", actor = "bystander", action = "kill", on = "other" },
  { act = "day", at = "+100s", actor = "repairer", action = "command", on = "store", command = "printf 0123456789 > data" },
]
"#;

#[test]
#[ignore = "slow"]
fn damaged_file_or_command_is_untested_and_no_other_fault_is_blamed() {
    if !can_run() || !test_support::requires("python3") {
        return;
    }
    let path = Folder::new("faults-planted");
    let file = path.path("planted.toml");
    for (harm, text) in [
        ("action = 'flip-bit', file = 'data'", "a bit flips in byte"),
        ("action = 'truncate-file', file = 'data'", "data on store is cut"),
        ("action = 'command', command = 'echo >> data'", "store runs `echo >> data`"),
    ] {
        std::fs::write(&file, PLANTED.replace("HARM", harm)).expect("a file");
        let chain = format!("; at 12:00:20 {text}");
        let page =
            super::shop::prints(&["run", &file], &[&chain, "; at 12:01:40 store runs `printf"]);
        let story = super::stories::linked(&page);
        assert!(!story.contains("other"), "{page}");
    }
}

#[test]
#[ignore = "slow"]
fn exit_of_a_server_is_linked_and_no_other_fault_is_blamed() {
    if !can_run() || !test_support::requires("etcd") {
        return;
    }
    // The store is a Go program that needs half a minute to start again.
    let store = "command = 'test -e ran && sleep 30; touch ran; exec etcd --listen-client-urls http://0.0.0.0:7000 \
                 --advertise-client-urls http://store:7000', points = ['etcdserver']";
    let text = PLANTED.replace("command = \"exec python3 serve.py\"", store);
    let text = text.replace("; grep -q ok <&3", "");
    let path = Folder::new("faults-planted-trap");
    let file = path.path("planted.toml");
    for (harm, harmless, cause) in [
        ("'trap', point = 1", "'kill'", "etcd on store crashes"),
        ("'kill'", "'pause', duration = '36s'", "etcd on store is killed"),
        ("'kill'", "'power-off'", "etcd on store is killed"),
    ] {
        let flip = r#""flip-bit", on = "other", file = "data""#;
        let text = text.replace(flip, &format!("{harmless}, on = 'other'"));
        std::fs::write(&file, text.replace("HARM", &format!("action = {harm}"))).expect("a file");
        let page = super::shop::prints(&["run", &file], &[&format!("At 12:00:20 {cause}")]);
        let story = super::stories::linked(&page);
        assert_eq!(
            page.contains("; at 12:00:20 a thread on store stops"),
            harm.contains("trap"),
            "{page}"
        );
        assert!(["other", "printf", "12:00:55"].iter().all(|it| !story.contains(it)), "{page}");
    }
}

#[test]
#[ignore = "slow"]
fn explanation_keeps_neither_a_harmless_fault_nor_its_end() {
    if !can_run() || !test_support::requires("python3") {
        return;
    }
    // One run cannot tell which of the two faults matters.
    let text = r#"title = "Two faults"
world = "machines"
time-zero = 2026-01-01T12:00:00Z
act = [{ name = "day", starts = "12:00", ends = "+60s" }]
workload = { patience = "1s", journey = [{ name = "reads", command = "bash -c 'exec 3<>/dev/tcp/store/80'", rate = 0.5, objective = 0.95, critical = true }] }
machine = [
  { name = "store", command = "test -e ran && sleep 14; touch ran; exec python3 -S serve.py" },
  { name = "other", command = "bash -c 'exec 3<>/dev/tcp/store/80'; exec sleep 10000" },
]
file = [{ path = "serve.py", text = "import socket\nserver = socket.create_server(('', 80))\nwhile True: server.accept()" }]
step = [
  { act = "day", at = "+10s", actor = "bystander", action = "pause", on = "other", duration = "30s" },
  { act = "day", at = "+20s", actor = "culprit", action = "kill", on = "store" },
]
"#;
    let path = Folder::new("faults-tied");
    let (file, cache) = (path.path("tied.toml"), path.path("cache"));
    std::fs::write(&file, text).expect("a file");
    super::shop::prints(
        &["run", &file],
        &["to the failures: at 12:00:10 sleep on other is paused"],
    );
    let told = "tested input At 12:00:20 python3 on store is killed";
    let page = super::shop::prints(&["explain", &file, "--cache", &cache], &[told]);
    assert!(!page.contains("pause fault ends"), "{page}");
}
