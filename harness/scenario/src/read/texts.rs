//! The texts of a file that are not TOML: manifests, patches and conditions.
//!
//! A manifest is written in place, or is the path of a file or a folder. The source of a scenario has all of them in
//! place, so that a worker needs no other file. As with `include`, each file has a range of positions of its own, and
//! an error names the right one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use apimachinery::manifest::Listing;
use toml::{Spanned, Table, Value};

use super::file::{self, File, WrittenManifest};
use super::include::Sources;
use super::parameters::Parameters;
use super::{cel_comments, yaml_comments};
use crate::error::{Error, Problem, problem};
use crate::spelling::keyword;
use crate::{TEXT_BYTES_MAX, placeholder, read_text};

/// The first position of other files: behind a scenario and its included files.
const START: usize = 4 * TEXT_BYTES_MAX;

/// A manifest.
#[derive(Clone, Debug)]
pub struct Text {
    /// With the values of the names in braces.
    pub content: String,
    /// The path of its file, unless it is written inline.
    pub path: Option<String>,
    written: String,
    /// The positions of its lines; or of the whole value, if its lines are not those of the file.
    lines: Vec<Range<usize>>,
}

impl Text {
    /// Returns the position of a line, counted from 1.
    pub fn span(&self, line: usize) -> Range<usize> {
        self.lines.get(line.saturating_sub(1)).or(self.lines.last()).cloned().unwrap_or_default()
    }
}

fn lines(text: &str, mut start: usize) -> impl Iterator<Item = Range<usize>> {
    text.split_inclusive('\n').map(move |line| {
        let span = start + line.len() - line.trim_start().len()..start + line.trim_end().len();
        start += line.len();
        span.start.min(span.end)..span.end
    })
}

/// The files that a scenario names.
#[derive(Default)]
pub(super) struct Attachments {
    /// The name, the text and the first position of each.
    files: Vec<(String, String, usize)>,
    /// The levels of the factors in texts, in the letter case of the file.
    levels: BTreeMap<String, Vec<String>>,
    is_literal: bool,
    warnings: Vec<String>,
}

impl Attachments {
    /// Reads the manifests of a scenario, and replaces the names in braces in all its texts.
    pub fn load(
        &mut self,
        written: &mut File,
        sources: &Sources,
        parameters: &Parameters,
    ) -> Result<(), Problem> {
        let spelling = |level: &Spanned<String>| {
            let as_written = sources.text_at(&level.span()).trim_matches(['"', '\'']);
            let is_same = keyword(as_written) == keyword(level.get_ref());
            if is_same { as_written } else { level.get_ref() }.to_owned()
        };
        let levels = |it: &file::Factor| it.levels.get_ref().iter().map(spelling).collect();
        self.levels =
            written.factor.iter().map(|it| (it.name.get_ref().clone(), levels(it))).collect();
        let mut used = Vec::new();
        self.is_literal = written.literal_manifests;
        let of_steps = written.step.iter_mut().filter_map(|step| step.manifest.as_mut());
        for manifest in written.manifests.iter_mut().chain(of_steps) {
            let entries = std::mem::take(&mut manifest.get_mut().entries);
            for entry in entries {
                let span = if entry.span().is_empty() { manifest.span() } else { entry.span() };
                let mut texts = self.read(&Spanned::new(span, entry.into_inner()), sources)?;
                for text in &mut texts {
                    if self.is_literal {
                        text.content = text.written.clone();
                        continue;
                    }
                    let known = used.len();
                    let template = yaml_comments::strip(&text.written, |text| {
                        self.fill(text, parameters, &mut Vec::new())
                    });
                    text.content = self.fill(&template, parameters, &mut used);
                    let variables = used[known..]
                        .iter()
                        .filter(|name| template.contains(&format!("${{{name}}}")));
                    self.warnings.extend(variables.map(|name| {
                        format!(
                            "`${{{name}}}` in a manifest is replaced by the scenario's `{name}`; \
                             set `literal-manifests = true` to keep it"
                        )
                    }));
                }
                manifest.get_mut().texts.extend(texts);
            }
        }
        for step in &mut written.step {
            if let Some(patch) = step.patch.as_mut().map(Spanned::get_mut) {
                let template = yaml_comments::strip(patch, |text| {
                    let text = self.fill(text, parameters, &mut Vec::new());
                    placeholder::to_words(&text).unwrap_or(text)
                });
                *patch = self.fill(&template, parameters, &mut used);
            }
            for text in [&mut step.when, &mut step.until, &mut step.for_each].into_iter().flatten()
            {
                *text.get_mut() =
                    self.fill(&cel_comments::strip(text.get_ref()), parameters, &mut used);
            }
        }
        for url in written.workload.journey.iter_mut().filter_map(|journey| journey.url.as_mut()) {
            *url.get_mut() = self.fill(url.get_ref(), parameters, &mut used);
        }
        parameters.used.borrow_mut().extend(used.iter().cloned());
        written.file_warnings = std::mem::take(&mut self.warnings);
        self.levels.retain(|name, _| used.contains(name));
        for image in &mut written.image {
            let from = sources.path_at(&image.command.span());
            let folder = Path::new(".").join(from).with_file_name(".").join(&image.directory);
            image.directory = std::path::absolute(&folder).unwrap_or(folder);
        }
        Ok(())
    }

    /// Replaces the names of factors and numbers in braces. YAML and CEL have other braces, which stay.
    fn fill(&self, text: &str, parameters: &Parameters, used: &mut Vec<String>) -> String {
        let mut parts = text.split('{');
        let mut filled = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let known = part.split_once('}').and_then(|it| Some((it, parameters.get(it.0)?)));
            let Some(((name, rest), value)) = known else {
                filled.extend(["{", part]);
                continue;
            };
            let mut levels = self.levels.get(name).into_iter().flatten();
            let level = levels.find(|level| keyword(level) == keyword(value));
            filled.extend([level.map_or(value, String::as_str), rest]);
            used.push(name.to_owned());
        }
        filled
    }

    fn read(&mut self, entry: &Spanned<String>, sources: &Sources) -> Result<Vec<Text>, Problem> {
        let (value, span) = (entry.get_ref(), entry.span());
        if value.contains('\n') || value.trim_start().starts_with('{') {
            let raw = sources.text_at(&span);
            // TOML drops a line end after the opening quotes.
            let skipped = usize::from(raw.get(3..4) == Some("\n"));
            let lines = lines(raw, span.start).skip(skipped).collect();
            return Ok(vec![Text {
                content: String::new(),
                path: None,
                written: value.clone(),
                lines,
            }]);
        }
        let mut texts = Vec::new();
        let path = Path::new(sources.path_at(&span)).parent().unwrap_or(Path::new("")).join(value);
        let Listing { files: paths, warnings: unapplied } =
            Listing::of(&path, true).map_err(|why| problem(span.clone(), why))?;
        // Without its patches, a run would judge an installation that the user does not have.
        if !unapplied.is_empty() {
            let (path, keys) = (path.display(), unapplied.join("\n"));
            return Err(problem(
                span,
                format!("{path} needs kustomize, which anatomy does not run:\n{keys}"),
            ));
        }
        if paths.is_empty() {
            let message = format!("{} has no *.yaml, *.yml or *.json files", path.display());
            return Err(problem(span, message));
        }
        for path in paths {
            let name = path.to_string_lossy().into_owned();
            let text = read_text(&path);
            let text =
                text.map_err(|why| problem(span.clone(), format!("cannot read {name}: {why}")))?;
            let start = self.files.last().map_or(START, |(_, text, start)| start + text.len() + 1);
            if start - START + text.len() > TEXT_BYTES_MAX {
                let message = format!("the manifests are larger than {} MiB", TEXT_BYTES_MAX >> 20);
                return Err(problem(span, message));
            }
            // The line end tells a text from a path.
            let written = if text.contains('\n') { text.clone() } else { format!("{text}\n") };
            texts.push(Text {
                content: String::new(),
                path: Some(name.clone()),
                written,
                lines: lines(&text, start).collect(),
            });
            self.files.push((name, text, start));
        }
        Ok(texts)
    }

    /// Returns the texts of the files.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|(_, text, _)| text.as_str())
    }

    /// Whether the text of the scenario alone would mean something else in another folder.
    pub fn is_needed(&self, written: &File) -> bool {
        !self.files.is_empty() || !written.image.is_empty()
    }

    /// Puts the manifests in place of their paths in the tables of a file.
    pub fn inline_in(&self, all: &mut Table, written: &File) {
        let texts = |manifest: &Spanned<WrittenManifest>| {
            let texts = manifest.get_ref().texts.iter();
            Value::Array(texts.map(|text| text.written.as_str().into()).collect())
        };
        all.extend(written.manifests.iter().map(|it| ("manifests".to_owned(), texts(it))));
        let mut steps = written.step.iter();
        for key in ["step", "rule"] {
            for (table, step) in tables(all, key).zip(steps.by_ref()) {
                table.extend(step.manifest.iter().map(|it| ("manifest".to_owned(), texts(it))));
            }
        }
        for (table, factor) in tables(all, "factor").zip(&written.factor) {
            let levels = self.levels.get(factor.name.get_ref());
            table.extend(levels.map(|levels| ("levels".to_owned(), levels.clone().into())));
        }
        for (table, image) in tables(all, "image").zip(&written.image) {
            table.insert("directory".to_owned(), image.directory.to_string_lossy().as_ref().into());
        }
    }

    /// Adds the file and the line to a problem at a position in one of the files. Otherwise returns it.
    pub fn locate(&self, problem: Problem) -> Result<Error, Problem> {
        let Some((name, text, start)) = self.files.iter().rfind(|it| it.2 <= problem.span.start)
        else {
            return Err(problem);
        };
        let span = problem.span.start - start..problem.span.end - start;
        Ok(Problem { span, ..problem }.into_error(name, text))
    }
}

fn tables<'t>(all: &'t mut Table, key: &str) -> impl Iterator<Item = &'t mut Table> + use<'t> {
    let array = all.get_mut(key).and_then(Value::as_array_mut);
    array.into_iter().flatten().filter_map(Value::as_table_mut)
}
