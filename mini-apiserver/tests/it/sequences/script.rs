//! Reads and writes the files of sequences.
//!
//! ```text
//! # a comment
//! == NAME: PLURAL…           a sequence, and the resources that it compares
//! VERB TARGET [YAML]         a step; `run.rs` has the verbs
//!     KEY SUMMARY            an object that differs after the step; one line for each with this key
//!     KEY gone
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The sorted summaries of the objects with each key.
pub type State = BTreeMap<String, Vec<String>>;

const INDENT: &str = "    ";
const GONE: &str = "gone";

pub struct Script {
    path: PathBuf,
    pub sequences: Vec<Sequence>,
}

pub struct Sequence {
    comment: String,
    pub name: String,
    pub resources: Vec<String>,
    /// Each step, and all objects after it.
    pub steps: Vec<(String, State)>,
}

impl Script {
    pub fn read_all() -> Vec<Script> {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sequences");
        let files = std::fs::read_dir(folder).expect("the folder exists");
        let paths: BTreeSet<PathBuf> = files.map(|file| file.expect("a file").path()).collect();
        paths.into_iter().map(Script::read).collect()
    }

    fn read(path: PathBuf) -> Script {
        let text = std::fs::read_to_string(&path).expect("a text");
        let (mut sequences, mut comment) = (Vec::<Sequence>::new(), String::new());
        let mut lines = text.lines().filter(|line| !line.is_empty()).peekable();
        while let Some(line) = lines.next() {
            if line.starts_with('#') {
                comment += &format!("{line}\n");
            } else if let Some((name, resources)) =
                line.strip_prefix("== ").and_then(|it| it.split_once(": "))
            {
                let (name, comment) = (name.to_string(), std::mem::take(&mut comment));
                let resources = resources.split(' ').map(str::to_string).collect();
                sequences.push(Sequence { comment, name, resources, steps: Vec::new() });
            } else {
                let steps = &mut sequences.last_mut().expect("a step follows a name").steps;
                let mut changes = State::new();
                while let Some(result) = lines.next_if(|line| line.starts_with(INDENT)) {
                    let (key, summary) = result.trim_start().split_once(' ').expect("a summary");
                    changes.entry(key.to_string()).or_default().push(summary.to_string());
                }
                let mut state = steps.last().map_or_default(|(_, state)| state.clone());
                state.extend(changes);
                state.retain(|_, summaries| *summaries != [GONE]);
                steps.push((line.to_string(), state));
            }
        }
        Script { path, sequences }
    }

    pub fn write(&self) {
        let sequences =
            self.sequences.iter().map(|Sequence { comment, name, resources, steps }| {
                let mut text = format!("{comment}== {name}: {}\n", resources.join(" "));
                let mut before = &State::new();
                for (step, state) in steps {
                    text += &format!("{step}\n{}", changes(before, state));
                    before = state;
                }
                text
            });
        std::fs::write(&self.path, Vec::from_iter(sequences).join("\n")).expect("a writable file");
    }
}

/// Returns the lines that turn one state into another.
pub fn changes(from: &State, to: &State) -> String {
    let gone = vec![GONE.to_string()];
    let keys: BTreeSet<&String> = from.keys().chain(to.keys()).collect();
    let changed = keys.into_iter().filter(|key| from.get(*key) != to.get(*key));
    let lines = changed.flat_map(|key| {
        to.get(key).unwrap_or(&gone).iter().map(move |summary| format!("{INDENT}{key} {summary}\n"))
    });
    lines.collect()
}
