//! Reads objects from files as people save them.

use std::path::{Path, PathBuf};

use apimachinery::manifest::{self, Mistake};
use serde_json::Value;

use super::api::items;
use crate::text::decode;

const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// The keys of a kustomization that change no object.
const PLAIN_KEYS: [&str; 6] =
    ["apiVersion", "kind", "metadata", "resources", "bases", "configurations"];
/// The depth of folders at which a link or a kustomization must be leading in a circle.
const DEPTH_MAX: usize = 16;

/// Objects to install, apply or delete.
#[derive(Clone, Debug, Default)]
pub struct Manifests {
    pub(crate) objects: Vec<Value>,
    /// What the summary has to say about the files.
    pub(crate) warnings: Vec<String>,
}

impl Manifests {
    /// Reads a file, or the files `*.yaml`, `*.yml` and `*.json` below a folder in the order of their names. Of a
    /// folder with a `kustomization.yaml`, it reads the listed resources, without patches.
    ///
    /// # Errors
    /// A file cannot be read or is no manifest, or there is no object at all.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, String> {
        let mut manifests = Manifests::default();
        manifests.add_path(path.as_ref(), 0)?;
        manifests.require_objects(&path.as_ref().display().to_string())
    }

    /// Parses YAML with one or more documents, or JSON, in UTF-8 or UTF-16. A `List` stands for its items. `name` is
    /// that of the file in messages.
    ///
    /// # Errors
    /// The text is no manifest, or it has no object.
    pub fn parse(name: &str, content: &[u8]) -> Result<Self, String> {
        let mut manifests = Manifests::default();
        manifests.add_text(name, content)?;
        manifests.require_objects(name)
    }

    fn require_objects(self, name: &str) -> Result<Self, String> {
        if self.objects.is_empty() { Err(format!("{name} has no objects")) } else { Ok(self) }
    }

    fn add_path(&mut self, path: &Path, depth: usize) -> Result<(), String> {
        let name = path.display().to_string();
        if depth > DEPTH_MAX {
            return Err(format!(
                "{name}: the folders are nested more than {DEPTH_MAX} deep, or form a circle"
            ));
        }
        let failed = |error: std::io::Error| format!("cannot read {name}: {error}");
        if !path.is_dir() {
            return self.add_text(&name, &std::fs::read(path).map_err(failed)?);
        }
        if path.join("Chart.yaml").is_file() {
            return Err(format!("{name} is a chart; use the output of `helm template`"));
        }
        let paths =
            match KUSTOMIZATIONS.map(|file| path.join(file)).into_iter().find(|it| it.is_file()) {
                Some(file) => {
                    self.resources(&file)?.iter().map(|resource| path.join(resource)).collect()
                }
                None => files(path).map_err(failed)?,
            };
        paths.iter().try_for_each(|path| self.add_path(path, depth + 1))
    }

    /// Returns the resources that a kustomization lists.
    fn resources(&mut self, file: &Path) -> Result<Vec<String>, String> {
        let name = file.display().to_string();
        let content =
            std::fs::read(file).map_err(|error| format!("cannot read {name}: {error}"))?;
        let settings = read(&name, &content, manifest::documents)?.pop().unwrap_or_default().1;
        let is_set =
            |value: &Value| !value.is_null() && value.as_array().is_none_or(|it| !it.is_empty());
        let keys = settings.as_object().into_iter().flatten();
        for (key, _) in
            keys.filter(|(key, value)| is_set(value) && !PLAIN_KEYS.contains(&key.as_str()))
        {
            self.warnings.push(format!(
                "{name}: `{key}` has no effect; install the output of `kustomize build`"
            ));
        }
        let resources = items(&settings["resources"]).chain(items(&settings["bases"]));
        Ok(resources.filter_map(Value::as_str).map(str::to_owned).collect())
    }

    fn add_text(&mut self, name: &str, content: &[u8]) -> Result<(), String> {
        let objects = read(name, content, manifest::objects)?;
        self.objects.extend(objects.into_iter().map(|(_, object)| object));
        Ok(())
    }
}

/// Returns the manifests and the folders in a folder, without hidden ones.
fn files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| {
        let is_manifest = |it: &std::ffi::OsStr| {
            ["yaml", "yml", "json"].iter().any(|end| it.eq_ignore_ascii_case(end))
        };
        let is_hidden =
            path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        !is_hidden && (path.is_dir() || path.extension().is_some_and(is_manifest))
    });
    paths.sort();
    Ok(paths)
}

/// Decodes a file and gives it to `parse`.
fn read<T>(name: &str, content: &[u8], parse: fn(&str) -> Result<T, Mistake>) -> Result<T, String> {
    let text = decode(content)
        .ok_or_else(|| format!("{name} is neither UTF-8 nor UTF-16; save it as UTF-8"))?;
    parse(&text).map_err(|it| format!("{name}, line {}: {}", it.line, it.message))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: &str = "# roles\n---\napiVersion: v1\nkind: A\nmetadata:\n  name: a\ndata: |\n  x\n  ---\n--- # next\n\
                       {apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: B, metadata: {name: b}}]}\n...\n---\n";

    #[test]
    fn saved_variants_have_the_same_objects() {
        let clean = Manifests::parse("f", TWO.as_bytes()).expect("valid").objects;
        assert_eq!(
            (clean.len(), &clean[0]["data"], &clean[1]["kind"]),
            (2, &"x\n---\n".into(), &"B".into())
        );
        let windows = format!("\u{feff}{}", TWO.replace('\n', "\r\n"));
        let wide = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let json = format!("{}\n{}", clean[0], clean[1]);
        for content in [windows.into_bytes(), wide, json.into_bytes()] {
            assert_eq!(Manifests::parse("f", &content).expect("valid").objects, clean);
        }
    }

    #[test]
    fn error_names_file_line_and_cause() {
        for (content, expected) in [
            (&b"# nothing\n"[..], "f has no objects"),
            (b"\n\n---\nkind: A\n", "f, line 3: the document is no object with `apiVersion`"),
            (b"apiVersion: v1\nkind: A\n", "needs a text as `metadata.name`"),
            (b"\n---\na: 1\n  b: 2\n", "f, line 4: invalid YAML"),
            (b"a: \xe4\n", "neither UTF-8 nor UTF-16"),
        ] {
            let error = Manifests::parse("f", content).expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
    }
}
