//! Lists and reads the files of a migration directory.

use std::path::Path;
use std::{fs, io};

use harness_env::text::decode;

/// Why a directory is not applied.
pub enum Refusal {
    /// No tool could use it either.
    Unreadable(String),
    /// The user's tool might do something else with this file.
    Unsure { file: String, cause: String },
}

pub fn refuse<T>(file: &str, cause: impl ToString) -> Result<T, Refusal> {
    Err(Refusal::Unsure { file: file.to_owned(), cause: cause.to_string() })
}

pub struct Directory<'a> {
    path: &'a Path,
    /// The sorted relative paths of all files below it, except hidden ones such as `.gitkeep`.
    pub files: Vec<String>,
}

impl<'a> Directory<'a> {
    pub fn list(path: &'a Path) -> Result<Self, Refusal> {
        let (mut files, mut pending) = (Vec::new(), vec![(path.to_owned(), String::new())]);
        while let Some((parent, prefix)) = pending.pop() {
            for entry in fs::read_dir(&parent).map_err(unreadable(&parent))? {
                let entry = entry.map_err(unreadable(&parent))?;
                let name = entry.file_name().to_string_lossy().into_owned();
                let file = format!("{prefix}{name}");
                let kind = entry.file_type().map_err(unreadable(&parent))?;
                if kind.is_dir() {
                    pending.push((entry.path(), file + "/"));
                } else if kind.is_symlink() && entry.path().is_dir() {
                    return refuse(&file, "only some tools follow a link to a directory");
                } else if !name.starts_with('.') {
                    files.push(file);
                }
            }
        }
        files.sort();
        Ok(Directory { path, files })
    }

    pub fn has(&self, file: &str) -> bool {
        self.files.binary_search_by(|other| other.as_str().cmp(file)).is_ok()
    }

    /// Returns the unchanged content of a file.
    pub fn text(&self, file: &str) -> Result<String, Refusal> {
        let path = self.path.join(file);
        let bytes = fs::read(&path).map_err(unreadable(&path))?;
        match decode(&bytes) {
            Ok(text) if text.as_bytes() == bytes => Ok(text.into_owned()),
            Ok(_) => refuse(file, "it has a byte order mark, which only some tools remove"),
            Err(error) => Err(Refusal::Unreadable(format!("{}: {error}", path.display()))),
        }
    }
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> Refusal {
    move |error| Refusal::Unreadable(format!("cannot read {}: {error}", path.display()))
}
