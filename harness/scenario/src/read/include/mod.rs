//! The `include` key: builds one document from a scenario file and the files that it includes.
//!
//! This module finds and reads the files, `merge` applies each one on top of the previous ones, and
//! `order` sorts the merged acts and steps by time.
//!
//! Each file has its own range of byte positions, and values keep their positions when they are
//! merged. A position therefore identifies the file, both for errors and for relative paths.

pub(super) mod merge;
mod order;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::DeTable;

use super::document::{Document, strings};
use super::file::File;
use super::parameters::Parameters;
use super::rule;
use crate::built_in::{self, BUILT_IN, FRAGMENTS};
use crate::error::{Error, Problem, problem};
use crate::{TEXT_BYTES_MAX, suggest};

const INCLUDES_MAX: usize = 100;

/// A scenario file and the files that it includes, directly or indirectly.
pub(super) struct Sources {
    /// Sorted by position. The scenario file comes first.
    files: Vec<SourceFile>,
    /// The indices of the fully loaded includes, in merge order.
    order: Vec<usize>,
}

struct SourceFile {
    path: String,
    text: String,
    /// The position of the first byte.
    start: usize,
    origin: Origin,
}

/// Identifies a file regardless of how its path is spelled.
#[derive(PartialEq)]
enum Origin {
    Scenario,
    BuiltIn(&'static str),
    Disk(PathBuf),
}

impl Sources {
    pub fn new(path: &str, text: &str) -> Self {
        let (path, text) = (path.to_owned(), text.to_owned());
        let scenario = SourceFile { path, text, start: 0, origin: Origin::Scenario };
        Sources { files: vec![scenario], order: Vec::new() }
    }

    /// Reads the files that `document` includes, recursively. Each file is included only once.
    pub fn load(&mut self, document: &Document<'_>) -> Result<(), Problem> {
        self.load_all(included_names(document)?)
    }

    fn load_all(&mut self, names: Vec<Spanned<String>>) -> Result<(), Problem> {
        for name in names {
            let wrong = |message: String| problem(name.span(), message);
            let start = self.files.last().map_or(0, |last| last.start + last.text.len() + 1);
            let file = find(name.get_ref(), self.path_at(&name.span()), start).map_err(wrong)?;
            match self.files.iter().position(|known| known.origin == file.origin) {
                Some(index) if self.order.contains(&index) => continue,
                Some(_) => {
                    return Err(wrong(format!("include cycle: {} includes this file", file.path)));
                }
                None => {}
            }
            let index = self.files.len();
            self.files.push(file);
            let bytes: usize = self.included_texts().map(str::len).sum();
            if index > INCLUDES_MAX || bytes > TEXT_BYTES_MAX {
                return Err(wrong(format!(
                    "a scenario can include at most {INCLUDES_MAX} files and {} MiB",
                    TEXT_BYTES_MAX >> 20
                )));
            }
            let nested = included_names(&self.files[index].parse()?)?;
            self.load_all(nested)?;
            self.order.push(index);
        }
        Ok(())
    }

    /// Returns `document` merged on top of the included files, without its `include` key.
    pub fn merge<'t>(&'t self, mut document: Document<'t>) -> Result<Document<'t>, Problem> {
        if document.root.get_mut().remove("include").is_none() {
            return Ok(document);
        }
        let mut merged = self.included()?;
        merge::tables(&mut merged, std::mem::take(document.root.get_mut()))?;
        Ok(Document { root: Spanned::new(document.root.span(), merged), differs_from_text: true })
    }

    /// Sorts a merged document by time and returns its content, with the rules behind the steps.
    pub fn read(
        &self,
        document: &mut Document<'_>,
        parameters: &Parameters,
    ) -> Result<File, Problem> {
        let mut file: File = document.filled(parameters)?.read()?;
        if order::sort_by_time(document, &file, self) {
            file = document.filled(parameters)?.read()?;
        }
        self.drop_stale_causes(document, &mut file);
        rule::append_to_steps(&mut file)?;
        Ok(file)
    }

    /// Removes the included causes if the variant has removed a factor or a level of any of them.
    fn drop_stale_causes(&self, document: &mut Document<'_>, file: &mut File) {
        let list = document.root.get_mut().get_mut("cause").map(Spanned::get_mut);
        let Some(toml::de::DeValue::Array(list)) = list else { return };
        let checked = file.cause.iter().map(|cause| super::causes::factors(cause, &file.factor));
        let is_stale = checked.filter_map(Result::err).any(|error| self.is_included(&error.span));
        let mut entries = list.to_vec();
        for n in (0..file.cause.len()).rev() {
            if is_stale && self.is_included(&file.cause[n].title.span()) {
                entries.remove(n);
                file.cause.remove(n);
            }
        }
        *list = entries.into_iter().collect();
    }

    /// Returns the merged content of the included files.
    fn included(&self) -> Result<DeTable<'_>, Problem> {
        let mut merged = DeTable::new();
        for index in &self.order {
            let mut table = self.files[*index].parse()?.root.into_inner();
            table.remove("include");
            table.remove("format");
            merge::tables(&mut merged, table)?;
        }
        Ok(merged)
    }

    pub fn included_texts(&self) -> impl Iterator<Item = &str> {
        self.files[1..].iter().map(|file| file.text.as_str())
    }

    /// Returns the path of the file that contains `span`.
    pub fn path_at(&self, span: &Range<usize>) -> &str {
        &self.locate(span).0.path
    }

    /// Returns the text at `span` as it was written.
    pub fn text_at(&self, span: &Range<usize>) -> &str {
        let (file, span) = self.locate(span);
        file.text.get(span).unwrap_or_default()
    }

    /// Returns the line of `span` in its file, counted from 1.
    pub fn line_at(&self, span: &Range<usize>) -> usize {
        let (file, span) = self.locate(span);
        file.text[..span.start].matches('\n').count() + 1
    }

    /// Adds the file and the line to a problem.
    pub fn error(&self, problem: Problem) -> Error {
        let (file, span) = self.locate(&problem.span);
        Problem { span, ..problem }.into_error(&file.path, &file.text)
    }

    fn is_included(&self, span: &Range<usize>) -> bool {
        self.locate(span).0.origin != Origin::Scenario
    }

    fn locate(&self, span: &Range<usize>) -> (&SourceFile, Range<usize>) {
        let file = &self.files[self.files.partition_point(|file| file.start <= span.start) - 1];
        (file, span.start - file.start..span.end.saturating_sub(file.start))
    }
}

impl SourceFile {
    fn parse(&self) -> Result<Document<'_>, Problem> {
        Document::parse_at(&self.text, self.start)
    }
}

fn included_names(document: &Document<'_>) -> Result<Vec<Spanned<String>>, Problem> {
    let value = document.root.get_ref().get("include");
    value.map_or(Ok(Vec::new()), |value| strings(value, "a built-in name or a path"))
}

/// Reads the built-in file `name`, or the file at that path relative to the file `from`.
fn find(name: &str, from: &str, start: usize) -> Result<SourceFile, String> {
    let (path, known) = (Path::new(from).with_file_name(name), [FRAGMENTS, BUILT_IN].concat());
    let former =
        built_in::former_name(&path, "include").filter(|name| name.eq_ignore_ascii_case("bank"));
    if let Some((name, text)) = built_in::named(&known, former.unwrap_or(name.trim())) {
        let (path, text) = (format!("{name}.toml"), text.to_owned());
        return Ok(SourceFile { path, text, start, origin: Origin::BuiltIn(name) });
    }
    if !built_in::is_toml(name) {
        let help = suggest::allowed(name, known.iter().map(|(known, _)| *known));
        return Err(format!("cannot include `{name}`; {help}, or the path of a .toml file"));
    }
    let text = crate::read_text(&path)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let origin = Origin::Disk(path.canonicalize().unwrap_or_else(|_| path.clone()));
    Ok(SourceFile { path: path.to_string_lossy().into_owned(), text, start, origin })
}
