//! Reads the operations that a client prints as lines of JSON.
//!
//! The lines have the keys of Jepsen's histories. A line is read at the virtual time at which it is written, so an
//! operation lasts from its first line to its second.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use harness_scenario::outcome::history::{End, Ending, Operation, Stamp};
use serde_json::Value;

use super::json::{self, Members, compact, plain};
use super::lookalike::{self, TYPES};
use super::{Printed, WRITES, excerpt};
use harness_programs::ansi;

/// The limit for a line, and for the output at one instant. `harness-vtime` keeps no more than that.
pub(super) const BYTES_MAX: usize = 16 << 20;
/// So many operations cannot begin and end at one instant, unless their lines were buffered.
pub(super) const INSTANT_MAX: usize = 20;
/// Names that a client may have used for `key` and `value`. Treating them as missing would give false violations.
const MISNOMERS: [(&str, &[&str]); 2] =
    [("key", &["k", "register"]), ("value", &["v", "val", "values", "result"])];

/// Reads the output of one client.
pub(crate) struct Reader {
    printed: Printed,
    client: String,
    /// The output since the last newline; `None` while the rest of an oversized line is skipped.
    line: Option<Vec<u8>>,
    /// Whether a line was unreadable, so that later ones may lack their other half.
    has_skipped: bool,
    /// The client's processes, by the value of `process`.
    processes: BTreeMap<String, Process>,
    /// An instant, and the number of operations that began and ended at it.
    instant: (u64, usize),
}

#[derive(Default)]
struct Process {
    /// The index of its open operation.
    open: Option<usize>,
    /// Whether that began before the previous one had ended.
    has_overlap: bool,
    /// Its number in the export, while the results of all its operations are known.
    exported: Option<u32>,
}

/// A line with a valid `type`.
struct Entry<'l> {
    members: Members<'l>,
    f: &'l str,
    /// `None` for `invoke`.
    ending: Option<Ending>,
    at: Stamp,
}

impl Entry<'_> {
    fn get(&self, name: &str) -> &str {
        self.members.get(name).copied().unwrap_or("null")
    }

    fn is_checked(&self) -> bool {
        self.f == "read" || WRITES.contains(&self.f)
    }

    fn check_names(&self) -> Result<(), String> {
        let has = |name: &str| self.members.contains_key(name);
        for (name, others) in MISNOMERS.iter().filter(|it| self.is_checked() && !has(it.0)) {
            let is_needed =
                *name == "key" || (self.f == "read") == (self.ending == Some(Ending::Ok));
            if let Some(other) = others.iter().find(|it| is_needed && has(it)) {
                return Err(format!("write `{name}` instead of `{other}`"));
            }
        }
        Ok(())
    }

    /// Returns the user's other members as JSON without braces. Names that the export uses get a prefix.
    fn extra(&self) -> String {
        let is_own = |name: &str| ["type", "f", "key", "value", "process"].contains(&name);
        let members = self.members.iter().filter(|(name, _)| !is_own(name)).map(|(name, value)| {
            let is_taken =
                ["index", "time", "process"].contains(&name.trim_start_matches("client_"));
            let name = Value::from(format!("{}{name}", if is_taken { "client_" } else { "" }));
            format!("{name}:{}", compact(value))
        });
        Vec::from_iter(members).join(",")
    }
}

impl Reader {
    pub fn new(client: &str, printed: Printed) -> Self {
        Reader {
            printed,
            client: client.to_owned(),
            line: Some(Vec::new()),
            has_skipped: false,
            processes: BTreeMap::new(),
            instant: Default::default(),
        }
    }

    /// Reads what the client has written at one instant.
    ///
    /// # Errors
    /// An operation is malformed.
    pub fn read(&mut self, output: &[u8]) -> Result<(), String> {
        if output.len() >= BYTES_MAX {
            self.skip_oversized();
        }
        for piece in output.split_inclusive(|it| *it == b'\n') {
            match &mut self.line {
                Some(line) if line.len() + piece.len() <= BYTES_MAX => line.extend(piece),
                Some(_) => self.skip_oversized(),
                None => {}
            }
            if (piece.ends_with(b"\n") || self.line.as_deref().is_some_and(is_whole_object))
                && let Some(line) = self.line.replace(Vec::new())
            {
                let line = decode(&line);
                let line = ansi::strip(&line);
                let line = line.trim();
                self.read_line(line).map_err(|why| format!("{why}: {}", excerpt(line)))?;
            }
        }
        Ok(())
    }

    fn skip_oversized(&mut self) {
        self.line = None;
        let text = format!(
            "{} printed {} MiB or more in one line or at one instant, which is not read. Print \
             smaller values, or sleep between lines",
            self.client,
            BYTES_MAX >> 20
        );
        self.skip("oversized", text, true);
    }

    fn skip_operation(&mut self, format: &'static str, line: &str) {
        let (client, shown) = (&self.client, excerpt(line));
        let text = format!("{client} printed an operation as {format}, which is not read: {shown}");
        self.skip(format, text, line.to_lowercase().contains("invoke"));
    }

    fn skip(&mut self, kind: &'static str, text: String, may_be_call: bool) {
        self.has_skipped = true;
        let mut unread = self.printed.unread.lock();
        unread.lacks_calls |= may_be_call;
        unread.lines.entry(kind).or_insert(text);
    }

    fn read_line(&mut self, line: &str) -> Result<(), String> {
        let format = if !line.starts_with('{') {
            lookalike::text_format(line)
        } else if json::is_valid(line) {
            let members = json::members(line);
            let kind = members.get("type").and_then(|it| json::string(it)).unwrap_or_default();
            if members.contains_key("f") && TYPES.contains(&&*kind) {
                return self.record(members, &kind);
            }
            let format = lookalike::object_format(&members);
            if format.is_none() {
                self.note_possible_end(&members, line);
            }
            format
        } else if lookalike::has_json_operation(line) {
            return Err("an operation has to be one line of JSON".to_owned());
        } else {
            lookalike::text_format(line)
        };
        if let Some(format) = format {
            self.skip_operation(format, line);
        }
        Ok(())
    }

    /// Remembers a line that may be the end of an open operation. A proper end later shows that it was a log line.
    fn note_possible_end(&self, members: &Members, line: &str) {
        let (all, label) =
            (self.printed.operations(), members.get("process").map(|it| compact(it)));
        let own =
            self.processes.iter().filter(|(own, _)| label.as_deref().is_none_or(|it| it == *own));
        for index in own.filter_map(|(_, process)| process.open) {
            if lookalike::may_end(members, all.text(all.operations[index].f)) {
                let text = format!(
                    "{} printed a result that is not read; it needs `f` and a `type` of ok, fail \
                     or info: {}",
                    self.client,
                    excerpt(line)
                );
                self.printed.unread.lock().ends.insert(index, text);
            }
        }
    }

    fn record(&mut self, members: Members, kind: &str) -> Result<(), String> {
        let f = json::string(members["f"]).ok_or("`f` must be a string")?;
        let ending = Ending::ALL.into_iter().find(|it| it.name() == kind);
        let now = self.printed.history.moment();
        let at = Stamp { order: now.order, nanos: now.at.as_nanos() as u64 };
        let entry = Entry { members, f: &f, ending, at };
        entry.check_names()?;
        match ending {
            None => self.begin(&entry),
            Some(kind) => self.end(&entry, kind),
        }
    }

    fn begin(&mut self, entry: &Entry) -> Result<(), String> {
        let [key, value, label] = ["key", "value", "process"].map(|it| compact(entry.get(it)));
        let is_pair = || value.starts_with('[') && json::items(&value).count() == 2;
        match entry.f {
            "read" if is_pair() && key == "null" => {
                Err("print `key` and `value` as separate fields, not as a pair")
            }
            "write" | "add" if value == "null" => {
                Err("the `value` is missing, and null cannot be written; use a placeholder")
            }
            "cas" if !is_pair() => Err("the `value` of cas has to be [OLD, NEW]"),
            "cas" if json::items(&value).nth(1) == Some("null") => {
                Err("null cannot be written; use a placeholder")
            }
            _ => Ok(()),
        }?;
        let mut all = self.printed.operations();
        let process = self.processes.entry(label.to_string()).or_default();
        let number = process.exported.take().unwrap_or(all.processes);
        all.processes = all.processes.max(number + 1);
        let operation = Operation {
            client: all.store_name(&self.client)?,
            label: all.store_name(&label)?,
            process: number,
            f: all.store_name(entry.f)?,
            key: all.store_name(&key)?,
            value: all.store(&value)?,
            extra: all.store(&entry.extra())?,
            called: entry.at,
            end: None,
            is_culprit: false,
        };
        process.has_overlap = process.open.replace(all.begin(operation)).is_some();
        Ok(())
    }

    fn end(&mut self, entry: &Entry, kind: Ending) -> Result<(), String> {
        let [key, value, label] = ["key", "value", "process"].map(|it| compact(entry.get(it)));
        let (mut all, f) = (self.printed.operations(), entry.f);
        let process = self.processes.entry(label.into_owned()).or_default();
        let unmatched = |why: &str| {
            self.printed.unread.lock().lacks_calls = true;
            if self.has_skipped { Ok(()) } else { Err(why.to_owned()) }
        };
        let Some(index) = process.open.take() else {
            // Jepsen's nemesis prints only `info`.
            if kind == Ending::Info && !entry.is_checked() {
                return Ok(());
            }
            return unmatched("its `process` has no preceding `invoke` line");
        };
        let operation = all.operations[index].clone();
        let has_other_key = key != "null" && plain(all.text(operation.key)) != plain(&key);
        let has_other_value = WRITES.contains(&f)
            && value != "null"
            && plain(all.text(operation.value)) != plain(&value);
        // The end of a lone write can have the store's response as its value.
        if all.text(operation.f) != f || has_other_key || (has_other_value && process.has_overlap) {
            return unmatched(
                "it does not match its process's pending operation; give each concurrent \
                 operation its own `process`",
            );
        }
        if has_other_value && f == "add" {
            return unmatched(
                "the result of an `add` must repeat its element or have no `value`; put the store's response in another key",
            );
        }
        let has_value = f == "read" || value != "null";
        let value = if has_value { all.store(&value)? } else { operation.value };
        let extra = all.store(&entry.extra())?;
        all.end(index, End { kind, value, extra, at: entry.at });
        self.printed.unread.lock().ends.remove(&index);
        process.exported = (kind != Ending::Info).then_some(operation.process);
        if kind == Ending::Ok && operation.called.nanos == entry.at.nanos {
            let before = if self.instant.0 == entry.at.nanos { self.instant.1 } else { 0 };
            self.instant = (entry.at.nanos, before + 1);
        }
        match self.instant.1 < INSTANT_MAX {
            true => Ok(()),
            false => Err("its operations take no time; flush the output after each line, and sleep between two operations".to_owned()),
        }
    }
}

/// Reports whole operations in an unfinished last line. A power loss drops the reader without another call.
impl Drop for Reader {
    fn drop(&mut self) {
        let rest = decode(&self.line.take().unwrap_or_default());
        let rest = ansi::strip(&rest);
        let closed = rest.trim_end_matches(|it| it != '}');
        let is_cut_off = rest.trim_start().starts_with('{') && json::is_cut_off(closed);
        if !is_cut_off && lookalike::text_format(closed).is_some() {
            self.skip_operation("text without a newline", &rest);
        }
    }
}

/// Returns whether a line can be read before its newline, which may never come.
fn is_whole_object(line: &[u8]) -> bool {
    line.trim_ascii_end().ends_with(b"}") && json::is_valid(&decode(line))
}

/// Decodes UTF-8. Invalid bytes become lone surrogates, as in Python, so that different values stay different.
fn decode(line: &[u8]) -> String {
    let mut text = String::with_capacity(line.len());
    for chunk in line.utf8_chunks() {
        text.push_str(chunk.valid());
        for byte in chunk.invalid() {
            let _ = write!(text, "\\udc{byte:02x}");
        }
    }
    text
}
