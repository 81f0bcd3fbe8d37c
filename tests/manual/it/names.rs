//! Checks the Rust names in the pages' text and tables, which no block may show.
//!
//! A fragment such as `.nodes(3)` has no type to compile against, so its name is looked up in the sources.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use pulldown_cmark::{Event, Options, Parser};

use crate::pages;

/// The directories that define the public API.
const SOURCES: [&str; 4] =
    ["harness/cluster/src", "harness/env/src", "harness/testkit/src", "mini-apiserver/src"];
/// The methods of other crates that the pages name.
const FOREIGN: [&str; 2] = ["incluster", "serve_with_incoming"];

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn leading_name(text: &str) -> &str {
    text.split(|c| !is_in_name(c)).next().unwrap_or_default()
}

/// The names that the sources declare.
#[derive(Default)]
struct Declared {
    types: BTreeSet<String>,
    /// Public functions and constants, and the capitalised words that can be variants.
    members: BTreeSet<String>,
}

impl Declared {
    fn add_directory(&mut self, directory: &Path) {
        for entry in fs::read_dir(directory).expect("a source directory") {
            let path = entry.expect("a source file").path();
            if path.is_dir() {
                self.add_directory(&path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                self.add_source(&fs::read_to_string(path).expect("a source file"));
            }
        }
    }

    fn add_source(&mut self, source: &str) {
        for line in source.lines().map(str::trim) {
            let name_after = |starts: &[&str]| {
                let rest = starts.iter().find_map(|start| line.strip_prefix(start))?;
                Some(leading_name(rest).to_owned())
            };
            self.types.extend(name_after(&["pub struct ", "pub enum "]));
            self.members.extend(name_after(&[
                "pub fn ",
                "pub async fn ",
                "pub const fn ",
                "pub const ",
            ]));
            if line.starts_with(char::is_uppercase) {
                self.members.insert(leading_name(line).to_owned());
            }
        }
    }

    /// Returns the name in `sim.name`, `sim().name`, `.name(` or `OurType::name`, unless it is declared.
    fn find_unknown<'a>(&self, code: &'a str) -> Option<&'a str> {
        let of_sim = ["sim.", "sim()."].iter().find_map(|start| code.strip_prefix(start));
        let call =
            code.strip_prefix('.').filter(|rest| rest[leading_name(rest).len()..].starts_with('('));
        let member = code.split_once("::").filter(|(owner, _)| self.types.contains(*owner));
        let name = leading_name(of_sim.or(call).or(member.map(|(_, rest)| rest))?);
        (!name.is_empty() && !self.members.contains(name) && !FOREIGN.contains(&name))
            .then_some(name)
    }
}

#[test]
fn names_in_the_text_of_the_pages_exist() {
    let mut declared = Declared::default();
    for directory in SOURCES {
        declared.add_directory(&pages::root().join(directory));
    }
    let mut unknown = Vec::new();
    // The page about upgrades has to name what was removed.
    for (path, text) in pages::all().iter().filter(|(path, _)| path != "docs/upgrading.md") {
        for event in Parser::new_ext(text, Options::ENABLE_TABLES) {
            if let Event::Code(code) = event
                && let Some(name) = declared.find_unknown(&code)
            {
                unknown.push(format!("{path}: `{name}` in `{code}`"));
            }
        }
    }
    assert!(unknown.is_empty(), "no public item has these names: {unknown:#?}");
}

#[test]
fn removed_or_private_name_is_unknown() {
    let mut declared = Declared::default();
    declared.add_source("pub enum Chaos {\nKill,\n}\npub fn nodes() {}\npub(crate) fn bare() {}");
    for code in ["Chaos::Kill", ".nodes(3)", "sim().nodes", ".spec.bare", "Duration::bare"] {
        assert_eq!(declared.find_unknown(code), None, "{code}");
    }
    for code in ["Chaos::bare", ".bare()", "sim.bare", "sim().bare(1).nodes(2)"] {
        assert_eq!(declared.find_unknown(code), Some("bare"), "{code}");
    }
}
