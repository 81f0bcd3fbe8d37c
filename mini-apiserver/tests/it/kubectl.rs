//! Runs stock kubectl and helm against the program, with the commands of `tests/kubectl/commands.txt`.

use std::io::{BufRead, BufReader, Lines};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use crate::program::Program;
use crate::reference::matching::Bindings;

fn command(cluster: &Program, line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    command
        .args(words)
        .current_dir(manifests())
        .env("KUBECONFIG", cluster.kubeconfig())
        .env("HOME", &cluster.dir)
        .env("EDITOR", "sed -i s/red:/green:/");
    command
}

/// Runs a command and returns its status and its output.
fn run(cluster: &Program, line: &str) -> (bool, String) {
    let output = command(cluster, line).output().unwrap_or_else(|error| panic!("{line}: {error}"));
    let text = [output.stdout, output.stderr].concat();
    // Since 1.34, kubectl adds this to deletions.
    let text = String::from_utf8_lossy(&text).replace(" from atelier namespace", "");
    (output.status.success(), text)
}

/// A command that prints changes until it is stopped.
struct Watch {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Watch {
    fn start(cluster: &Program, line: &str) -> Self {
        let mut command = command(cluster, line);
        let mut child = command.stdout(Stdio::piped()).spawn().expect("the command starts");
        let output = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        Watch { child, output }
    }

    /// Reads until a line has the expected words. Returns `false` at the end of the output.
    fn prints(&mut self, expected: &str) -> bool {
        self.output.any(|line| line.is_ok_and(|line| contains(&line, expected)))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn manifests() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/kubectl")
}

/// Whether a line of the output has the expected words.
fn contains(output: &str, expected: &str) -> bool {
    let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    output.lines().any(|line| Bindings::default().matches(&words(expected), &words(line)))
}

#[test]
#[ignore = "slow"]
fn kubectl_and_helm_work_as_with_a_real_cluster() {
    if !test_support::requires("kubectl") || !test_support::requires("helm") {
        return;
    }
    let cluster = Program::start("kubectl-test", &[]);
    let script = std::fs::read_to_string(manifests().join("commands.txt")).expect("the commands");
    let (mut failures, mut output) = (Vec::new(), (String::new(), String::new()));
    let mut watch: Option<Watch> = None;
    for line in script.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(line) = line.strip_prefix("& ") {
            if let Some(watch) = &mut watch {
                if !watch.prints(line) {
                    failures.push(format!("the watch does not print {line}"));
                }
            } else {
                watch = Some(Watch::start(&cluster, line));
            }
            continue;
        }
        let (line, is_open) = line.strip_prefix("~ ").map_or((line, false), |line| (line, true));
        let command = line.strip_prefix("$ ").map(|command| (command, true));
        let command = command.or_else(|| line.strip_prefix("! ").map(|command| (command, false)));
        if let Some((command, succeeds)) = command {
            let (has_succeeded, text) = run(&cluster, command);
            if (has_succeeded == succeeds) == is_open {
                failures.push(format!("{line}\n    has the wrong exit status\n{text}"));
            }
            output = (line.to_string(), text);
        } else if contains(&output.1, line) == is_open {
            let expected = if is_open { "no longer expected to lack" } else { "expected" };
            failures.push(format!("{}\n    {expected} {line}\n{}", output.0, output.1));
        }
    }
    assert!(failures.is_empty(), "{} failures\n{}", failures.len(), failures.join("\n"));
}
