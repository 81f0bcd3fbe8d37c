//! A real program behaves alike as a machine, as a pod of a scenario, as a pod of a test, and as the command of a test.

use crate::real_programs::can_run_python;
use crate::shop::{MANIFEST, Shop};
use crate::test_command::shell;

/// Scripts, each with the exit status of anatomy and a text of its output.
const PROGRAMS: [(&str, i32, &str); 5] = [
    ("a=$(date +%s); sleep 20; echo slept $(($(date +%s) - a))", 0, "slept 20"),
    (
        "echo cores $(nproc) $(getconf _NPROCESSORS_ONLN) $(head -c 99 /dev/urandom | wc -c)",
        0,
        "cores 1 1 99",
    ),
    (
        "cd ${TMPDIR:-/tmp}; touch a; sleep 7; echo age $(($(date +%s) - $(stat -c %Y a)))",
        0,
        "age 7",
    ),
    (
        "python3 -c 'import ctypes; ctypes.CDLL(None).syscall(230, 2, 0, 0, 0)'",
        2,
        "calls clock_nanosleep",
    ),
    ("python3 -c 'import ctypes; ctypes.CDLL(None).ptrace(0, 0, 0, 0)'", 2, "traces a process"),
];
const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: real}]}}";
const DEPLOYMENT: &str = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: p}, spec: {selector: {matchLabels: {app: p}}, \
    template: {metadata: {labels: {app: p}}, spec: {containers: [{name: c, image: real}]}}}}";
const MACHINE: &str = r#"title = "A machine"
world = "machines"
time-zero = 2026-01-01T12:00:00Z
act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+30s" }]
workload = { patience = "1s", journey = [{ name = "none", command = "true", rate = 0.1, objective = 0 }] }
machine = [{ name = "m", command = "exec ./program" }]
file = [{ path = "program" }]
"#;

#[test]
#[ignore = "slow"]
fn each_host_gives_a_program_the_same_output_and_exit_status() {
    if !can_run_python() {
        return;
    }
    let shop = Shop::with("hosts", "image = [{ name = 'real', command = './program' }]");
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{POD}\n"));
    shop.write("pod.yaml", POD);
    shop.write("map.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}");
    shop.write("machine.toml", MACHINE);
    let test = "anatomy test --skip-check requests,effects --timeout 1m --replay ''";
    let hosts = [
        "anatomy run machine.toml --quiet --events $OUT/events && cat $OUT/events".to_owned(),
        "anatomy run shop.toml --quiet --events $OUT/events && cat $OUT/events".to_owned(),
        format!("{test} --apply pod.yaml --image real=./program"),
        format!("{test} --apply map.yaml -- ./program"),
    ];
    for (script, status, text) in PROGRAMS {
        shop.write(
            "script",
            &format!("#!/bin/sh\nPATH=/usr/bin:/bin\n{script}\nexec sleep 100000\n"),
        );
        for host in &hosts {
            // Another process writes the program: one that a thread here starts could inherit it while it is open.
            let folder = shop.folder.display();
            shell(&format!("cd '{folder}' && install script program && {host}"))
                .assert(status, &[text]);
        }
    }
    // For a test this is a finding about the operator. A scenario cannot begin.
    shop.write("script", "#!/bin/sh\necho no settings >&2\nexit 3\n");
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{DEPLOYMENT}\n"));
    for host in &hosts[..2] {
        shell(&format!("cd '{}' && install script program && {host}", shop.folder.display()))
            .assert(2, &["ends with exit status 3 at every start\n  no settings"]);
    }
    // A later failure is a result of the run.
    shop.write("script", "#!/bin/sh\nsleep 12\necho no database\nexit 3\n");
    shop.write("shop.yaml", &format!("{MANIFEST}---\n{POD}\n"));
    for (file, status, text) in [
        ("machine.toml", 1, "; in all, it fails "),
        ("shop.toml", 0, "exit status 3, after the line `no database`"),
    ] {
        let folder = shop.folder.display();
        shell(&format!("cd '{folder}' && install script program && anatomy run {file} --json -"))
            .assert(status, &[text]);
    }
}
