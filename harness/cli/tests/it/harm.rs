//! A command that fails or is killed leaves the user's files whole, and no process behind.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::real_programs::can_run_python;
use crate::small::{Folder, SMALL, parse};
use crate::test_command::shell;

#[test]
#[ignore = "slow"]
fn write_that_fails_leaves_the_old_file() {
    let folder = Folder::new("no-room");
    let accepted = format!("# {}\nformat = 1\n", "x".repeat(200));
    std::fs::write(folder.path("anatomy.accepted.toml"), &accepted).expect("a file");
    let files = "cp -r python manifests \"$1\" && cd \"$1\"";
    let setup = format!("set -- '{}'; {files}; trap '' XFSZ", folder.path(""));
    shell(&format!("{setup}; anatomy sweep small.toml --seeds 0..2 --out rows")).assert(0, &[]);
    // The limit for the size of files stands for a full disk.
    for command in [
        "run small.toml --json old.json",
        "run small.toml --events old.json",
        "report --run small.toml -o old.json",
        "export ctk small.toml -o old.json",
        "merge rows -o old.json",
    ] {
        for link in ["", "ln old.json other;"] {
            let earlier = r#"{"format":1,"generated_by":"anatomy"}"#;
            let old = format!("rm -f other; printf %s '{earlier}' >old.json");
            shell(&format!("{setup}; {old}; {link} ulimit -f 1; anatomy {command}"))
                .assert(2, &["old.json: File too large"]);
            let kept = std::fs::read_to_string(folder.path("old.json")).expect("a file");
            assert_eq!(kept, earlier, "{link} {command}");
        }
    }
    if !can_run_python() {
        return;
    }
    let test = "anatomy test --apply manifests/wish-1.yaml --apply manifests/wish-2.yaml --timeout 1m \
                --accept --replay 'kill@PATCH configmaps/default/child' -- python3 -B python/steps_merged.py --faulty";
    let entry =
        "[[finding]]\ntest = 'other'\ndifferences = ['a is missing']\nfaults = ['kill@*']\n";
    let accepted = accepted + &entry.repeat(1000);
    std::fs::write(folder.path("anatomy.accepted.toml"), &accepted).expect("a file");
    shell(&format!("{setup}; ulimit -f 100; {test}")).assert(2, &["File too large"]);
    let kept = std::fs::read_to_string(folder.path("anatomy.accepted.toml")).expect("a file");
    assert!(kept == accepted, "the file has changed");
    assert_eq!(shell(&format!("{setup}; ls -A | grep draft")).output, "");
}

#[test]
fn results_can_go_to_a_pipe() {
    let folder = Folder::new("pipes");
    let small = folder.path("small.toml");
    for command in ["sweep --seeds 3..4 --out", "run -q --json"] {
        let line = format!("anatomy {command} /dev/fd/3 '{small}' 3>&1 >/dev/null");
        assert_eq!(parse(&shell(&line).output)["seed"], 3, "{command}");
    }
}

/// The processes of a command inherit a pipe, which ends when the last of them has ended. Their runs would take hours.
#[test]
fn workers_and_launchers_end_with_a_killed_command() {
    let folder = Folder::new("orphans");
    let endless = SMALL.replace("T12:05:00Z", "T23:59:00Z").replace("rate = 1.0", "rate = 400");
    std::fs::write(folder.path("small.toml"), endless).expect("a file");
    // It has the whole question before the command is killed.
    let started = "cat >question; echo started >&3";
    for (command, launcher) in [
        ("sweep --seeds 0..1 --out rows", "exec \"$@\" <question"),
        ("sweep --seeds 0..1 --out rows", "\"$@\" <question | cat"),
        ("sweep --seeds 0..1 --out rows", "sleep 100000; \"$@\" <question"),
        // As on another machine, no signal reaches the worker.
        ("sweep --seeds 0..1 --out rows", "trap '' TERM; \"$@\" <question"),
        ("cutsets --factors power-loss", "trap '' TERM; \"$@\" <question"),
    ] {
        let script = launcher.replace("trap '' TERM;", "");
        let trap = if script == launcher { "" } else { "trap '' TERM" };
        std::fs::write(folder.path("launch"), format!("{trap}\n{started}\n{script}"))
            .expect("a file");
        let line = format!(
            "exec \"$0\" {command} small.toml --jobs 1 --through 'sh launch' 3>&1 >/dev/null"
        );
        let mut shell = Command::new("sh");
        shell.args(["-c", &line, env!("CARGO_BIN_EXE_anatomy")]).current_dir(folder.0.path());
        let mut parent = shell.stdout(Stdio::piped()).spawn().expect("it starts");
        let mut lines = BufReader::new(parent.stdout.take().expect("a pipe")).lines();
        assert_eq!(lines.next().expect("a line").expect("text"), "started", "{launcher}");
        parent.kill().and_then(|()| parent.wait()).expect("it ends");
        assert_eq!(lines.count(), 0, "{launcher}");
    }
}
