//! Finds the file and the line of a changed field.

use std::path::{Path, PathBuf};

use apimachinery::manifest::{self, Listing};
use harness_scenario::{Source, read_text};
use serde_json::Value;

use super::result::Change;
use crate::interactions::objects::{Entries, text};

/// The manifest files of the current scenario.
pub(super) struct Files(Vec<File>);

struct File {
    path: PathBuf,
    text: String,
    /// Its objects, each with the first line of its document.
    objects: Vec<(usize, Value)>,
}

impl Files {
    /// Leaves out a file that is YAML only once its factors are filled in. Its changes then have no location.
    pub fn of(written: &Source) -> Self {
        let entries = Entries::of(written);
        let directory = Path::new(&written.file).parent().unwrap_or(Path::new(""));
        let listings =
            entries.paths.iter().flat_map(|path| Listing::of(&directory.join(path), true));
        let files = listings.flat_map(|listing| listing.files).filter_map(|path| {
            let text = read_text(&path).ok()?;
            Some(File { objects: manifest::objects(&text).ok()?, path, text })
        });
        Files(files.collect())
    }

    /// Sets the file and the line of a change to this object.
    pub fn locate(&self, object: &Value, change: &mut Change) {
        for file in &self.0 {
            if let Some((first, _)) =
                file.objects.iter().rfind(|(_, own)| is_written_as(object, own))
            {
                change.file = Some(file.path.clone());
                change.line = Some(manifest::line_of(&file.text, *first, &change.field));
            }
        }
    }
}

fn is_written_as(object: &Value, written: &Value) -> bool {
    let namespace = text(&written["metadata"]["namespace"]);
    written["kind"] == object["kind"]
        && written["metadata"]["name"] == object["metadata"]["name"]
        && (namespace.is_empty() || object["metadata"]["namespace"] == namespace)
}
