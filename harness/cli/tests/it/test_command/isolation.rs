//! A program under test changes no file of the user, and has no network unless the user says so.

use super::shell;
use crate::real_programs::can_run_python;

/// Copies a program that creates a ConfigMap to `$OUT`, and goes there.
const SETUP: &str = r#"cp python/api.py python/reads_first.py "$OUT" && cd "$OUT""#;
const TEST: &str = "anatomy test --timeout 10s --jobs 1";
const PROGRAM: &str = "exec python3 reads_first.py";

#[test]
fn writes_of_an_operator_and_of_its_stub_stay_private() {
    if !can_run_python() {
        return;
    }
    // The test fails if a write is refused, or if a run finds what an earlier one has left.
    let writes = "set -e; test $(cat state) = mine; echo changed >state; rm precious; mv home/old home/new; \
                  mkdir $HOME/.cache; echo $(cat state) $(ls home)";
    let stub = "echo stub >state; exec python3 -m http.server $PORT";
    let line = format!(
        r#"{SETUP} && echo mine >state && mkdir home && touch precious home/old
        {TEST} --replay '' --env "HOME=$OUT/home" --stand-in 'cloud:8080={stub}' -- sh -c '{writes}; {PROGRAM}' &&
        echo left: $(cat state) $(find . | LC_ALL=C sort)."#
    );
    let left = "left: mine . ./api.py ./home ./home/old ./precious ./reads_first.py ./state.";
    shell(&line).assert(0, &["operator | changed new\n", left]);
}

#[test]
fn writes_of_a_control_plane_binary_stay_private() {
    if !can_run_python() {
        return;
    }
    // As a part of the cluster, it fails the run and so shows its last lines.
    let script = r#"#!/bin/sh\necho changed >$OUT/state\n[ \$1 = --version ] && echo Kubernetes v1.35.0 || echo has \$(cat $OUT/state)\n"#;
    let line = format!(
        r#"{SETUP} && echo mine >state && printf "{script}" >scheduler && chmod +x scheduler
        {TEST} --replay '' --program kube-scheduler=./scheduler -- sh -c '{PROGRAM}'
        echo left: $(cat state)"#
    );
    shell(&line).assert(0, &["has changed", "left: mine"]);
}

#[test]
fn files_outlast_a_restart_of_the_operator_but_its_temporary_ones_do_not() {
    if !can_run_python() {
        return;
    }
    let count = "echo >>starts; echo >>$TMPDIR/starts; echo starts: $(wc -l <starts) $(wc -l <$TMPDIR/starts)";
    let replay = "--replay 'kill@POST configmaps/default/child'";
    let ended = shell(&format!("{SETUP} && {TEST} {replay} -- sh -c '{count}; {PROGRAM}'"));
    ended.assert(0, &["| starts: 1 1\n", "| starts: 2 1\n"]);
    assert!(!ended.output.contains("starts: 3"), "{}", ended.output);
}

#[test]
fn nothing_starts_without_user_namespaces_unless_the_user_asks() {
    if !can_run_python() {
        return;
    }
    // The limit belongs to a new user namespace, and that has a network without any interface.
    let test = |options: &str| {
        shell(&format!(
            r#"{SETUP} && unshare -Urn sh <<'END'
            python3 -c "import fcntl, socket; fcntl.ioctl(socket.socket(), 0x8914, b'lo'.ljust(16, bytes(1)) + bytes([0x41]) + bytes(23))"
            echo 0 >/proc/sys/user/max_user_namespaces || exit 9
            {TEST} {options} </dev/null
            echo "status $?, started: $(ls | grep started)."
END"#
        ))
    };
    let program = format!("sh -c 'touch started; {PROGRAM}'");
    for options in [
        format!("-- {program}"),
        format!("--replay '' -- {program}"),
        format!("--stand-in 'cloud:8080=touch started' -- {program}"),
        format!("--old-command 'touch started' -- {program}"),
    ] {
        let remedies = ["user namespaces", "seccomp=unconfined", "--without-namespaces"];
        let ended = test(&options);
        ended.assert(0, &remedies);
        ended.assert(0, &["status 2, started: ."]);
    }
    test(&format!("--without-namespaces --replay '' -- {program}"))
        .assert(0, &["can reach the real network", "status 0, started: started."]);
}

#[test]
fn working_directory_that_the_operator_cannot_see_is_an_error() {
    if !can_run_python() {
        return;
    }
    let hidden = tempfile::tempdir_in("/dev/shm").unwrap();
    shell(&format!("cd {} && {TEST} -- true", hidden.path().display()))
        .assert(2, &["is hidden, because a program has its own /dev and /run"]);
}
