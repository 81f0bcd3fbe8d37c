//! A scenario with one etcd member and a few requests a second.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;

use serde_json::Value;
use tempfile::TempDir;

use super::program::{anatomy, command};

/// Without faults, the member stays healthy. Any long fault of its machine or disk causes an
/// outage.
pub const SMALL: &str = include_str!("../small.toml");

/// A folder for one test, which contains the small scenario.
pub struct Folder(pub TempDir);

impl Folder {
    pub fn new(name: &str) -> Self {
        let folder = TempDir::with_prefix(name).expect("a directory");
        std::fs::write(folder.path().join("small.toml"), SMALL).expect("a file");
        Folder(folder)
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).expect(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect(name);
    }

    /// Returns the program with the words of `line`, to run in this folder.
    pub fn command(&self, line: &str) -> Command {
        let mut command = command();
        command.current_dir(&self.0).args(line.split(' '));
        command
    }

    /// Runs [`Folder::command`] and checks its status. Returns its standard output and error.
    pub fn output(&self, line: &str, status: i32) -> String {
        let output = self.command(line).output().expect("the program starts");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert_eq!(output.status.code(), Some(status), "{line}: {text}");
        text
    }

    pub fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_string_lossy().into_owned()
    }
}

/// Returns the earlier result for an equal input. Most releases have stored equal files, and runs are deterministic.
pub fn once_for(input: Vec<String>, run: impl FnOnce() -> String) -> String {
    static RESULTS: Mutex<BTreeMap<Vec<String>, String>> = Mutex::new(BTreeMap::new());
    let results = || RESULTS.lock().expect("no panic");
    let earlier = results().get(&input).cloned();
    let result = earlier.unwrap_or_else(run);
    results().insert(input, result.clone());
    result
}

/// Returns the standard output of [`succeed`]. Files with equal texts count as equal arguments.
pub fn succeed_once(arguments: &[&str]) -> String {
    let text = |word: &&str| std::fs::read_to_string(word).unwrap_or_else(|_| word.to_string());
    once_for(arguments.iter().map(text).collect(), || succeed(arguments).0)
}

/// Runs the program successfully. Returns its standard output and standard error.
pub fn succeed(arguments: &[&str]) -> (String, String) {
    let output = anatomy(arguments);
    let [result, messages] =
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).expect("text"));
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {messages}");
    (result, messages)
}

/// Parses JSON.
pub fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}
