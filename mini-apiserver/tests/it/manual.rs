//! Follows the tutorial of the control plane, and looks up the flags of the manual.

use std::path::Path;
use std::process::Command;

use test_support::manual as pages;

use crate::program::Program;

fn output(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "slow"]
fn commands_of_the_tutorial_print_what_it_shows() {
    if !test_support::requires("kubectl") {
        return;
    }
    let data = Path::new(env!("CARGO_TARGET_TMPDIR")).join("tutorial-cluster");
    let _ = std::fs::remove_dir_all(&data);
    let (data, mut cluster) = (data.to_string_lossy(), None::<Program>);
    pages::follow(include_str!("../../../docs/control-plane/tutorial.md"), |line| {
        let mut shell = Command::new("sh");
        let Some(arguments) = line.strip_prefix("mini-apiserver ") else {
            let cluster = cluster.as_ref().expect("a cluster");
            shell.env("KUBECONFIG", cluster.kubeconfig()).env("HOME", &cluster.dir);
            return output(shell.args(["-c", line]));
        };
        let words = output(shell.args(["-c", &format!(r"printf '%s\n' {arguments}")]));
        let words = words.lines().map(|word| if word == "cluster" { &data } else { word });
        // The old program has to release the data directory first.
        drop(cluster.take());
        let started = cluster.insert(Program::start("tutorial", &Vec::from_iter(words)));
        // `Program::start` has read and checked this line.
        format!("export KUBECONFIG={}", started.kubeconfig().display())
    });
}

#[test]
fn flags_of_the_manual_exist() {
    for (page, arguments) in [
        (include_str!("../../../docs/control-plane/mini-apiserver.md"), &["--help"][..]),
        (include_str!("../../../docs/control-plane/envtest.md"), &["envtest", "--help"]),
    ] {
        let help = output(Command::new(env!("CARGO_BIN_EXE_mini-apiserver")).args(arguments));
        assert_eq!(pages::unknown_flags(&pages::flag_cells(page), &help), [""; 0]);
    }
}
