//! Looking inside a run: `--artifacts`, `--until TIME`, `--exec`, `--attach`, and the times of violations.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::process::Command;

use super::program::{anatomy, assert_rejected};
use super::real_programs::{can_run, can_run_python, file, run};
use super::shop::Shop;
use super::small::{Folder, parse, succeed};

/// Servers that log and store the time every two seconds, and a client whose set loses its element at 12:00:04.
const TICKS: &str = r#"
world = "machines"
check = [{ name = "first", command = "sleep 2" }, { name = "second", command = "sleep 2; false" }]

[[machine]]
name = "db"
count = 2
command = '''
trap 'echo asked' USR1
while :; do date +%T > now; read now < now; printf '\033[1m<tick>\033[0m %s\n' $now; sleep 2; done
'''

[[client]]
command = '''
op() { echo "{\"type\": \"$1\", \"f\": \"$2\", \"value\": $3}"; }
op invoke add 1; op ok add 1
for all in 1 1 '' '' '' '' '' '' ''; do op invoke read null; op ok read "[$all]"; sleep 2; done
'''
"#;

fn read(directory: &str, name: &str) -> String {
    fs::read_to_string(Path::new(directory).join(name)).expect(name)
}

fn server(command: &str) -> String {
    format!(
        "world = 'machines'\ncheck = [{{ name = 'c', command = 'true' }}]\nmachine = [{{ name = 'db', command = {command:?} }}]"
    )
}

#[test]
fn run_that_stops_at_a_time_is_a_prefix_with_the_artifacts_of_that_moment() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-until");
    let file = file(&folder, TICKS, &["at = '+2s', action = 'kill', on = 'db-2'"]);
    let out = folder.path("out");
    let (_, whole) = run(&[&file, "--artifacts", &out]);
    let (log, digest) =
        (read(&out, "logs/machines/db-1.log"), whole["digest"].as_str().expect("text"));
    let replay = ["replay", &file, "--seed", "0", "--digest", digest, "--artifacts", &out];
    for (until, now, skipped) in [
        ("11:59:50", "11:59:49", "first, second, the history checks"),
        ("12:00:00", "11:59:59", "first, second, the history checks"),
        ("12:00:24.500", "12:00:23", "second, the history checks"),
        ("12:00:06", "12:00:05", "first, second, the history checks"),
    ] {
        let (page, _) = succeed(&[&replay[..], &["--until", until]].concat());
        let expected =
            format!("the run stopped at {until}; final checks that did not run: {skipped}\n");
        assert!(page.starts_with("the same run so far") && page.contains(&expected), "{page}");
        let part = read(&out, "logs/machines/db-1.log");
        assert!(log.starts_with(&part) && part.ends_with(&format!(": <tick> {now}\n")), "{part}");
        assert_eq!(read(&out, "disks/db-1/now").trim(), now);
    }
    assert!(log.starts_with("2026-01-01T11:59:45.0"), "{log}");
    assert_eq!(parse(&read(&out, "history.json")).as_array().map(Vec::len), Some(8));
    assert_eq!(read(&out, "logs/clients/client-1.log").lines().count(), 8);
    assert!(read(&out, "timeline.log").contains("12:00:02.000+00:00 test: "));
    let (status, late) = run(&[&file, "--until", "12:10"]);
    assert!(status == 1 && late["until"].is_null() && late["digest"] == digest);
}

#[test]
fn simulated_run_stops_at_a_time_too() {
    let shop = Shop::with("until", "");
    let out = shop.folder.join("out").to_string_lossy().into_owned();
    let (_, later) = run(&[&shop.file, "--until", "+9s"]);
    let replay = ["--seed", "0", "--digest", later["digest"].as_str().expect("text")];
    for until in ["11:00:02", "12:00:04.500"] {
        let options = [&replay[..], &["--until", until, "--artifacts", &out]].concat();
        shop.prints("replay", &options, &["the same run so far"]);
        shop.prints("report", &["--until", until, "-o", &format!("{out}.html")], &[]);
    }
    assert!(read(&out, "logs/machines/etcd-1.log").contains("leader"));
    assert_rejected(&["run", &shop.file, "--until", "15:00"], &["day (12:00:00 to 12:01:30)"]);
    assert_rejected(&["run", &shop.file, "--exec", "node-1=ls"], &["no real programs"]);
    succeed(&["run", "quiet-etcd", "--until", "+1s", "--artifacts", &out]);
    assert!(read(&out, "history.txt").contains("→ revision "));
}

#[test]
fn each_violation_has_a_stop_command_and_server_logs_in_the_report() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-violations");
    let crash = "[[machine]]\nname = 'frail'\ncommand = 'sleep 22; exit 3'";
    let (file, html) = (file(&folder, &format!("{TICKS}{crash}"), &[]), folder.path("a.html"));
    let page = String::from_utf8(anatomy(&["run", &file]).stdout).expect("text");
    let stops =
        Vec::from_iter(page.split(" --until ").skip(1).filter_map(|it| it.split(' ').next()));
    let seconds = Vec::from_iter(stops.iter().map(|it| it[6..].parse().map(f64::round)));
    assert_eq!(seconds, [7.0, 24.0, 4.0].map(Ok), "{page}");
    assert_eq!([stops[0], "12:00:07.100"].map(|it| run(&[&file, "--until", it]).0), [0, 1]);
    anatomy(&["report", &file, "-o", &html]);
    let html = fs::read_to_string(html).expect("a report");
    let logs = html.split("<section id=\"logs\">").nth(1).expect("a section");
    assert!(logs.contains("&lt;tick&gt; 12:00:03\n<strong") && logs.contains(stops[2]), "{logs}");
}

#[test]
fn disk_copy_follows_no_link_and_keeps_holes() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-disk");
    let (out, other) = (folder.path("out"), folder.path("other"));
    fs::create_dir(&other)
        .and_then(|()| fs::write(format!("{other}/own"), "mine"))
        .expect("a file");
    let command = format!(
        "ln -s {other} link; truncate -s 1G sparse; echo end >> sparse; truncate -s 2G sparse; ln sparse twin; \
         mkfifo pipe; mkdir locked; echo in > locked/file; chmod 4000 locked/file; chmod 0 locked; sleep 1000"
    );
    let file = file(&folder, &server(&command), &[]);
    assert_rejected(&["run", &file, "--artifacts", &other], &["--artifacts", "not empty"]);
    succeed(&["run", &file, "--artifacts", &out]);
    let logs = format!("{out}/logs");
    fs::remove_dir_all(&logs).and_then(|()| symlink(&other, &logs)).expect("a link");
    fs::write(format!("{out}/notes"), "kept").expect("a file");
    succeed(&["run", &file, "--artifacts", &out]);
    assert_eq!(fs::read_dir(&other).expect("a directory").count(), 1);
    assert_eq!([read(&out, "notes"), read(&out, "disks/db/locked/file")], ["kept", "in\n"]);
    let found = |name: &str| fs::symlink_metadata(format!("{out}/disks/db/{name}"));
    let [link, sparse, locked] = ["link", "sparse", "locked/file"].map(|it| found(it).expect(it));
    assert!(link.is_symlink() && found("pipe").is_err() && locked.mode() & 0o7777 == 0o600);
    assert_eq!(found("locked").expect("a directory").mode() & 0o7777, 0o700);
    assert!(sparse.len() == 2 << 30 && sparse.blocks() < 10_000 && sparse.nlink() == 2);
}

#[test]
fn disk_without_power_is_copied_as_the_next_boot_finds_it() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-power");
    let command =
        "[ -e 1 ] || { touch 1 2 3 4; sync; for f in *; do seq 9999 > $f; done; }; sleep 1000";
    let steps = [
        "at = '+1s', action = 'power-off', on = 'db'",
        "at = '+3s', action = 'power-on', on = 'db'",
    ];
    let (file, out) = (file(&folder, &server(command), &steps), folder.path("out"));
    let [before, off, after] = ["+1s", "+2s", "+9s"].map(|until| {
        succeed(&["run", &file, "--until", until, "--artifacts", &out]);
        [1, 2, 3, 4].map(|n| fs::read(format!("{out}/disks/db/{n}")).expect("a file"))
    });
    assert!(before != off && off == after);
    let refused = anatomy(&["run", &file, "--until", "+2s", "--exec", "db=ls"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("db is powered off"), "{refused:?}");
}

#[test]
fn run_that_fails_or_hangs_keeps_its_logs() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-failure");
    let out = folder.path("out");
    let failing = file(&folder, &server("echo last words | tee file; nonesuch"), &[]);
    assert_rejected(&["run", &failing, "--artifacts", &out], &["not found"]);
    assert_eq!(read(&out, "disks/db/file"), "last words\n");
    assert!(read(&out, "logs/machines/db.log").contains("last words"));
    let hanging = file(&folder, &server("sleep 17; echo spinning; while :; do :; done"), &[]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    let mut child = command.args(["run", &hanging, "--artifacts", &out]).spawn().expect("a run");
    let log = format!("{out}/logs/machines/db.log");
    while !fs::read_to_string(&log).is_ok_and(|it| it.contains("spinning")) {
        assert!(child.try_wait().expect("a child").is_none(), "the line must come before the end");
        #[expect(clippy::disallowed_methods, reason = "it waits for a real process")]
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    assert_eq!(child.kill().and_then(|()| child.wait()).expect("a child").code(), None);
}

#[test]
fn command_runs_beside_the_server_after_the_artifacts_are_saved() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-exec");
    let file =
        file(&folder, TICKS, &["at = '+2s', action = 'pause', on = 'db-2', duration = '8s'"]);
    let out = folder.path("out");
    let stop = ["run", &file, "--until", "12:00:06", "--artifacts", &out, "--exec"];
    let commands = ["db-2=cat now; date +%T", "--exec", "db-1=kill -USR1 1; sleep 2; cat now"];
    let (output, messages) = succeed(&[&stop[..], &commands].concat());
    assert_eq!(output, "12:00:01\n12:00:06\n12:00:07\n");
    assert!(messages.contains("db-1: asked"), "{messages}");
    assert_eq!(read(&out, "disks/db-1/now"), "12:00:05\n");
    assert!(!read(&out, "logs/machines/db-1.log").contains("asked"));
    assert_eq!(anatomy(&[&stop[..], &["db-1=exit 3"]].concat()).status.code(), Some(1));
    assert_rejected(&[&stop[..], &["db-9=ls"]].concat(), &["no such machine", "db-1"]);
    assert_rejected(&[&stop[..], &["ls"]].concat(), &["MACHINE=COMMAND"]);
}

#[test]
fn unfinished_line_of_a_command_precedes_its_error() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-flush");
    let (file, path) = (file(&folder, &server("sleep 1000"), &[]), folder.path("output"));
    let both = fs::File::create(&path).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    command.args(["run", &file, "--until", "+1s", "--exec", "db=printf answer; false"]);
    command.stdout(both.try_clone().expect("a file")).stderr(both).status().expect("a run");
    let text = fs::read_to_string(&path).expect("a file");
    assert!(text.split_once("answer").is_some_and(|it| it.1.contains("exit status 1")), "{text}");
}

#[test]
fn endless_command_ends_with_its_reader_and_the_files_are_still_saved() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-pipe");
    file(&folder, &server("sleep 1000"), &[]);
    for command in ["db=yes", "db=while :; do echo y; done", "db=cat /dev/zero | cat"] {
        let (_, closed) = std::io::pipe().expect("a pipe");
        let mut run = folder.command("run test.toml --until +1s --artifacts out --exec");
        let output = run.arg(command).stdout(closed).output().expect("a run");
        assert!(output.status.success(), "{command}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("artifacts written"));
    }
}

#[test]
fn every_thread_of_a_paused_machine_is_stopped_and_free_for_a_debugger() {
    if !can_run_python() {
        return;
    }
    let folder = Folder::new("inspect-attach");
    let command = "python3 -Sc 'import _thread, time; _thread.start_new(time.sleep, (99,)); time.sleep(99)' | cat";
    let file = file(
        &folder,
        &server(command),
        &["at = '+1s', action = 'pause', on = 'db', duration = '8s'"],
    );
    let stop = ["run", &file, "--until", "+2s", "--attach"];
    let (output, _) = succeed(&[&stop[..], &["db=cat /proc/$PID/task/*/status"]].concat());
    let counts =
        [" on db, PID ", "T (stopped)", "TracerPid:\t0\n"].map(|it| output.matches(it).count());
    assert_eq!(counts, [3, 4, 4], "{output}");
    for failing in ["clients=true", "db=false"] {
        assert_eq!(anatomy(&[&stop[..], &[failing]].concat()).status.code(), Some(1));
    }
}

#[test]
fn pod_has_a_log_and_volumes_and_can_be_inspected() {
    if !can_run() {
        return;
    }
    let shop = Shop::with("inspect-pod", "image = [{ name = 'tool', command = 'sh' }]");
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {volumes: [{name: v, emptyDir: {}}], containers: [\
               {name: c, image: tool, args: [-c, 'echo hello | tee /v/f; seq 12000; exec sleep 1000'], volumeMounts: [{name: v, mountPath: /v}]}]}}";
    shop.write("shop.yaml", &format!("{}\n---\n{pod}", super::shop::MANIFEST));
    let out = shop.folder.join("out").to_string_lossy().into_owned();
    let options =
        ["--until", "+1s", "--artifacts", &out, "--exec", "p=cat /v/f", "--attach", "p=true"];
    shop.prints("run", &options, &["hello ── sleep on p, PID"]);
    assert!(read(&out, "logs/pods/p.log").contains(" p: hello\n"));
    assert_eq!(read(&out, "volumes/pods/shop/p/v/f"), "hello\n");
    assert_large_output_is_whole(&shop.file, "p");
}

fn assert_large_output_is_whole(file: &str, place: &str) {
    let exec = format!("{place}=printf a; echo remark >&2; dd if=/dev/zero bs=1M count=65");
    let (output, messages) = succeed(&["run", file, "--until", "+1s", "--exec", &exec]);
    assert!(output.starts_with("a\0") && messages.contains("remark\n"), "{messages}");
    assert_eq!(output.len(), 1 + (65 << 20));
}

#[test]
fn command_output_is_whole_and_separate_from_its_errors() {
    if can_run() {
        let folder = Folder::new("inspect-large");
        assert_large_output_is_whole(&file(&folder, &server("sleep 1000"), &[]), "db");
    }
}

#[test]
fn logs_have_every_line_of_a_burst() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-burst");
    let burst = server(
        "{ echo panic: the cause; seq 12000; printf '%09000d\\n' 7; } > f; cat f; sleep 1000",
    );
    let client = r#"client = [{ command = """seq -f '{"n": %g}' 6000; printf unfinished""" }]"#;
    file(&folder, &format!("{burst}\n{client}"), &[]);
    // The events go into a directory that does not exist yet.
    folder.output("run test.toml --until +1s --artifacts new --events new/events", 0);
    let log = folder.read("new/logs/machines/db.log");
    assert_eq!(log.lines().count(), 12_002);
    assert!(log.contains("the cause\n") && log.ends_with(&format!(" {:09000}\n", 7)));
    let log = folder.read("new/logs/clients/client-1.log");
    assert!(log.matches("{\"n\"").count() == 6000 && log.contains("unfinished\n"));
    assert!(folder.read("new/events").contains("omitted the first 2002 lines"));
}

#[test]
fn full_artifact_disk_does_not_hide_the_verdict() {
    if !can_run() {
        return;
    }
    let folder = Folder::new("inspect-full");
    fs::create_dir(folder.path("small")).expect("a directory");
    for (filler, line) in [
        ("seq 100000 > f", "run test.toml --json out.json"),
        ("seq 5000", "run test.toml --events small/a/events --json small/a/outcome"),
        ("seq 5000", "replay test.toml --seed 0"),
    ] {
        let text =
            server(&format!("{filler}; sleep 1000")).replace("'true'", "'echo audited; false'");
        file(&folder, &text, &[]);
        let script =
            format!("mount -t tmpfs -o size=64k none small && \"$0\" {line} --artifacts small/a");
        let mut command = Command::new("unshare");
        command.args(["-Urm", "sh", "-c", &script, env!("CARGO_BIN_EXE_anatomy")]);
        command.current_dir(&folder.0).env("ANATOMY_STATE", folder.path("state"));
        let output = command.output().expect("unshare starts");
        let messages = String::from_utf8_lossy(&output.stderr);
        assert!(String::from_utf8_lossy(&output.stdout).contains("audited"), "{output:?}");
        assert!(
            messages.contains("No space left") && !messages.contains("artifacts written"),
            "{messages}"
        );
        assert_eq!(messages.matches("error: --artifacts").count(), 1, "{messages}");
        assert_eq!(output.status.code(), Some(2), "{messages}");
    }
    assert!(folder.read("out.json").contains("audited"));
}
