//! Reads the rules in `data/rules`, whose README describes their form.

use std::sync::{Arc, LazyLock};

use super::condition::{Condition, Names, find_type};
use super::formats::Check;
use super::path::Path;
use super::scope::Function;
use super::{addresses, core, job, network, pod, pod_update, resources, texts, workload};
use crate::schema::{Schema, Type};

const FILES: [&str; 10] = [
    include_str!("../../data/rules/common.txt"),
    include_str!("../../data/rules/core.txt"),
    include_str!("../../data/rules/devices.txt"),
    include_str!("../../data/rules/extensions.txt"),
    include_str!("../../data/rules/network.txt"),
    include_str!("../../data/rules/pods.txt"),
    include_str!("../../data/rules/policies.txt"),
    include_str!("../../data/rules/storage.txt"),
    include_str!("../../data/rules/volumes.txt"),
    include_str!("../../data/rules/workloads.txt"),
];

pub enum Rule {
    Required,
    Forbidden,
    Invalid,
    Missing,
    Range(Option<i64>, Option<i64>),
    Positive,
    Items(usize),
    Bytes(usize),
    OneOf(Vec<&'static str>),
    Format(Check),
    /// With the fields that make up the key.
    Unique(Vec<&'static str>),
    /// With the fields that can change. `frozen` is refused as forbidden instead of invalid.
    Immutable {
        except: Vec<&'static str>,
        is_forbidden: bool,
    },
    Fields,
    Union,
    Skip,
    Function(Function),
}

/// Rules for some values of a struct.
pub struct Line {
    pub paths: Vec<Path>,
    pub rules: Vec<Rule>,
    /// The conditions that are the same for all values.
    pub shared: Vec<Condition>,
    /// The conditions about each value.
    pub each: Vec<Condition>,
    /// Whether absent values are checked too.
    pub is_always: bool,
    pub at: Option<&'static str>,
    pub message: Option<&'static str>,
}

/// The rules of a type.
#[derive(Default)]
pub struct Section {
    pub lines: Vec<Line>,
    /// The fields for which a line says whether their own fields are checked.
    pub placed: Vec<&'static str>,
}

pub struct Table {
    pub schema: Arc<Schema>,
    /// By the index of the type.
    pub sections: Vec<Section>,
}

pub static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let schema = Schema::builtin();
    let sections = schema.structs().iter().map(|_| Section::default()).collect();
    let mut table = Table { schema, sections };
    let faults: Vec<&str> = FILES.into_iter().flat_map(|text| table.read(text)).collect();
    assert!(faults.is_empty(), "malformed lines in data/rules:\n{}", faults.join("\n"));
    table
});

impl Table {
    /// Adds the rules of a file, and returns its malformed lines.
    fn read(&mut self, text: &'static str) -> Vec<&'static str> {
        let (mut package, mut types, mut faults) = ("", Vec::new(), Vec::new());
        let mut abbreviations: Vec<(&str, &str)> = Vec::new();
        for mut line in text.lines() {
            for (name, text) in &abbreviations {
                if line.contains(name) {
                    line = line.replace(name, text).leak();
                }
            }
            if line.is_empty() || line.trim_start().starts_with('#') {
            } else if let Some(line) = line.strip_prefix("  ") {
                let added = types.iter().try_for_each(|own| self.add(line, package, *own));
                faults.extend(added.is_none().then_some(line));
            } else if let Some(abbreviation) = line.split_once(" = ") {
                abbreviations.push(abbreviation);
            } else if let Some(name) = line.strip_prefix("package ") {
                package = name;
            } else {
                let found = line.split(' ').map(|name| find_type(&self.schema, package, name));
                types = found.collect::<Option<_>>().unwrap_or_default();
                faults.extend(types.is_empty().then_some(line));
            }
        }
        faults
    }

    fn add(&mut self, text: &'static str, package: &str, own: usize) -> Option<()> {
        let (text, message) = text.split_once(" : ").map_or((text, None), |(a, b)| (a, Some(b)));
        let (text, conditions) = text.split_once(" if ").unwrap_or((text, ""));
        let mut words = text.split(' ');
        let paths = Path::parse(words.next()?, &self.schema, &Type::Struct(own))?;
        let names = Names { schema: &self.schema, package, own, value: &paths.first()?.ty };
        let (mut shared, mut each) = (Vec::new(), Vec::new());
        for word in conditions.split_whitespace() {
            let is_each = word.split('~').next()?.contains('$');
            if is_each { &mut each } else { &mut shared }.push(Condition::parse(word, &names)?);
        }
        let rules = Vec::new();
        let mut line = Line { paths, rules, shared, each, is_always: false, at: None, message };
        for word in words {
            match word.strip_prefix("at=") {
                Some(at) => line.at = Some(at),
                None if word == "always" => line.is_always = true,
                None => line.rules.push(rule(word)?),
            }
        }
        let section = &mut self.sections[own];
        if line.rules.iter().any(|rule| matches!(rule, Rule::Fields | Rule::Union | Rule::Skip)) {
            section.placed.extend(line.paths.iter().map(Path::head));
        }
        let has_rules = !line.rules.is_empty();
        section.lines.push(line);
        has_rules.then_some(())
    }
}

fn rule(word: &'static str) -> Option<Rule> {
    let (name, argument) = word.split_once('=').unwrap_or((word, ""));
    let list = || argument.split(',').filter(|_| !argument.is_empty());
    Some(match name {
        "required" => Rule::Required,
        "forbidden" => Rule::Forbidden,
        "invalid" => Rule::Invalid,
        "missing" => Rule::Missing,
        "min" => Rule::Range(Some(argument.parse().ok()?), None),
        "max" => Rule::Range(None, Some(argument.parse().ok()?)),
        "range" => {
            let (min, max) = argument.split_once("..")?;
            Rule::Range(Some(min.parse().ok()?), Some(max.parse().ok()?))
        }
        "positive" => Rule::Positive,
        "items" => Rule::Items(argument.parse().ok()?),
        "bytes" => Rule::Bytes(argument.parse().ok()?),
        "enum" => Rule::OneOf(argument.split(',').map(unquote).collect()),
        "unique" => Rule::Unique(list().collect()),
        "immutable" | "frozen" => {
            Rule::Immutable { except: list().collect(), is_forbidden: name == "frozen" }
        }
        "fields" => Rule::Fields,
        "union" => Rule::Union,
        "skip" => Rule::Skip,
        name => match name.strip_prefix('@') {
            Some(name) => Rule::Function(function(name)?),
            None => {
                let mut formats = texts::FORMATS.iter().chain(addresses::FORMATS);
                Rule::Format(formats.find(|(known, _)| *known == name)?.1)
            }
        },
    })
}

/// A word cannot have spaces, so `_` stands for one.
fn unquote(text: &'static str) -> &'static str {
    if text.contains('_') { text.replace('_', " ").leak() } else { text }
}

fn function(name: &str) -> Option<Function> {
    let tables = [
        core::FUNCTIONS,
        job::FUNCTIONS,
        network::FUNCTIONS,
        pod::FUNCTIONS,
        pod_update::FUNCTIONS,
        resources::FUNCTIONS,
        workload::FUNCTIONS,
    ];
    tables.into_iter().flatten().find(|(known, _)| *known == name).map(|(_, function)| *function)
}

#[test]
fn all_regular_expressions_of_the_rules_compile() {
    let lines = TABLE.sections.iter().flat_map(|section| &section.lines);
    let conditions = lines.flat_map(|line| line.shared.iter().chain(&line.each));
    let patterns: Vec<&str> = conditions.filter_map(Condition::pattern).collect();
    assert!(!patterns.is_empty());
    for pattern in patterns {
        assert!(regex::Regex::new(pattern).is_ok(), "{pattern}");
    }
}
