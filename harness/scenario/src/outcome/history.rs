//! The operations that the clients of a run have printed.
//!
//! A history can have millions, so an operation owns no memory: its values are texts of JSON in one buffer.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::Calendar;

/// A part of the texts of a [`History`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Text(u32, u32);

/// The moment of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// Its place among all calls and answers of the run.
    pub order: u64,
    /// The virtual time since the start of the machines.
    pub nanos: u64,
}

/// The `type` of the second line of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// It has succeeded.
    Ok,
    /// It certainly had no effect.
    Fail,
    /// Its effect is unknown.
    Info,
}

impl Ending {
    /// All three.
    pub const ALL: [Ending; 3] = [Ending::Ok, Ending::Fail, Ending::Info];

    /// Returns the value of `type`.
    pub fn name(self) -> &'static str {
        ["ok", "fail", "info"][self as usize]
    }
}

/// The second line of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// Its `type`.
    pub kind: Ending,
    /// Its `value`.
    pub value: Text,
    /// The user's other members, as JSON without braces.
    pub extra: Text,
    /// Its moment.
    pub at: Stamp,
}

/// An operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The name of its client, as plain text.
    pub client: Text,
    /// The `process` that the client printed, or `null`.
    pub label: Text,
    /// Its `process` in the export. As in Jepsen, a process ends with an operation whose result is unknown.
    pub process: u32,
    /// Its `f`, as plain text.
    pub f: Text,
    /// Its `key`, or `null`.
    pub key: Text,
    /// The `value` of its first line.
    pub value: Text,
    /// The other members of its first line, as JSON without braces.
    pub extra: Text,
    /// The moment of its first line.
    pub called: Stamp,
    /// Its second line.
    pub end: Option<End>,
    /// Whether a violation is about it.
    pub is_culprit: bool,
}

/// The operations of all clients.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// In the order of their calls.
    pub operations: Vec<Operation>,
    /// The beginning of each act, in seconds since the start of the machines and from the scenario's zero.
    pub acts: Vec<(f64, f64)>,
    /// When each fault ended, in seconds from the scenario's zero, by the index of the event that announced it.
    pub fault_ends: BTreeMap<usize, f64>,
    /// The number of processes so far.
    pub processes: u32,
    /// For each line, the index of its operation and whether it is the end.
    lines: Vec<(u32, bool)>,
    texts: String,
    /// The texts that many operations have.
    names: BTreeMap<String, Text>,
}

impl Operation {
    /// Returns its result, which is unknown if it has no end.
    pub fn ending(&self) -> Ending {
        self.end.map_or(Ending::Info, |end| end.kind)
    }

    /// Returns its end, if that has this type.
    pub fn ended(&self, kind: Ending) -> Option<&End> {
        self.end.as_ref().filter(|end| end.kind == kind)
    }
}

impl History {
    /// Stores a text.
    ///
    /// # Errors
    /// The history is full.
    pub fn store(&mut self, text: &str) -> Result<Text, String> {
        let start = self.texts.len();
        let end = u32::try_from(start + text.len());
        let end = end.map_err(|_| "the values of all operations exceed 4 GiB".to_owned())?;
        self.texts.push_str(text);
        Ok(Text(start as u32, end))
    }

    /// Stores a text only once, so that equal ones are the same [`Text`].
    ///
    /// # Errors
    /// The history is full.
    pub fn store_name(&mut self, name: &str) -> Result<Text, String> {
        if let Some(known) = self.names.get(name) {
            return Ok(*known);
        }
        self.store(name).inspect(|text| _ = self.names.insert(name.to_owned(), *text))
    }

    /// Returns a stored text.
    pub fn text(&self, Text(start, end): Text) -> &str {
        &self.texts[start as usize..end as usize]
    }

    /// Returns the index of the operation whose call has this [`Stamp::order`].
    pub fn position(&self, order: u64) -> Option<usize> {
        self.operations.binary_search_by_key(&order, |it| it.called.order).ok()
    }

    /// Names the client of an operation, with the user's label if there is one: `client-1/writer`.
    pub fn process_name(&self, operation: &Operation) -> String {
        match (self.text(operation.client), self.text(operation.label)) {
            (client, "null") => client.to_owned(),
            (client, label) => format!("{client}/{}", label.trim_matches('"')),
        }
    }

    /// Converts seconds since the start of the machines to seconds from the scenario's zero.
    pub fn offset(&self, time: f64) -> f64 {
        let act = self.acts.iter().rfind(|it| it.0 <= time).or(self.acts.first());
        act.map_or(time, |(began, start)| start + time - began)
    }

    /// Formats seconds since the start of the machines as a timeline time, with milliseconds.
    pub fn clock_time(&self, calendar: &Calendar, time: f64) -> String {
        let millis = (self.offset(time) * 1e3).round();
        format!("{}.{:03}", calendar.time((millis / 1e3).floor()), millis.rem_euclid(1e3) as u32)
    }

    /// Adds an operation, and returns its index.
    pub fn begin(&mut self, operation: Operation) -> usize {
        self.lines.push((self.operations.len() as u32, false));
        self.operations.push(operation);
        self.operations.len() - 1
    }

    /// Ends an operation.
    pub fn end(&mut self, index: usize, end: End) {
        self.lines.push((index as u32, true));
        self.operations[index].end = Some(end);
    }

    /// Writes the history as elle-cli reads it: a list with an object for each line.
    ///
    /// # Errors
    /// That of `out`.
    pub fn write_json(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write(out, "")
    }

    /// As [`History::write_json`], with the [`mark`](crate::mark) in the first operation.
    ///
    /// # Errors
    /// `out` cannot be written.
    pub fn export(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write(out, &format!("{},", crate::mark::MEMBER))
    }

    /// `first_members` begins the first operation.
    fn write(&self, out: &mut dyn Write, first_members: &str) -> io::Result<()> {
        let mut out = io::BufWriter::new(out);
        out.write_all(b"[")?;
        for (index, (operation, is_end)) in self.lines.iter().enumerate() {
            let operation @ Operation { process, .. } = &self.operations[*operation as usize];
            let (kind, value, extra, time) = match operation.end.filter(|_| *is_end) {
                Some(End { kind, value, extra, at }) => (kind.name(), value, extra, at.nanos),
                None => ("invoke", operation.value, operation.extra, operation.called.nanos),
            };
            match index {
                0 => write!(out, "\n{{{first_members}")?,
                _ => out.write_all(b",\n{")?,
            }
            write!(
                out,
                r#""index":{index},"time":{time},"process":{process},"type":"{kind}","f":"#
            )?;
            serde_json::to_writer(&mut out, self.text(operation.f))?;
            match self.text(operation.key) {
                "null" => {}
                key => write!(out, r#","key":{key}"#)?,
            }
            write!(out, r#","value":{}"#, self.text(value))?;
            match self.text(operation.label) {
                "null" => {}
                label => write!(out, r#","client_process":{label}"#)?,
            }
            match self.text(extra) {
                "" => out.write_all(b"}")?,
                extra => write!(out, ",{extra}}}")?,
            }
        }
        out.write_all(b"\n]\n").and_then(|()| out.flush())
    }
}
