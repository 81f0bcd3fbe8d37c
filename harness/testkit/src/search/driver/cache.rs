//! Keeps what the runs without faults have shown, and the schedules that have passed.
//!
//! Each test has a folder whose name is the hash of its settings, its manifests, its programs and this program. So a
//! folder is only read by the build that has written it, and shards can share it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use harness_env::real::replace_file;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::subject::Subject;
use crate::search::report::coverage::Passed;
use crate::search::run::settings::Settings;

pub(super) const FORMAT: u32 = 1;
const LEARNED: &str = "without-faults.json";
const PASSED: &str = "passed.jsonl";
/// The number of files that a note names.
const NAMES_MAX: usize = 5;

/// The folder of a test.
pub(super) struct Cache(PathBuf);

#[derive(Deserialize, Serialize)]
struct Row {
    format: u32,
    schedule: String,
    passed: Passed,
}

fn hash_file(hash: &mut Xxh3, path: &Path) -> io::Result<()> {
    let (mut file, mut part) = (File::open(path)?, vec![0; 1 << 18]);
    loop {
        match file.read(&mut part)? {
            0 => return Ok(()),
            length => hash.update(&part[..length]),
        }
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot use {} as a cache: {error}", path.display())
}

/// Says which changes a cache notices.
pub(super) fn limit(settings: &Settings) -> String {
    let mut seen = BTreeSet::new();
    let names = settings.files.iter().filter_map(|it| it.file_name()).filter(|it| seen.insert(*it));
    let mut names = Vec::from_iter(names.map(|it| format!("`{}`", it.display())));
    if names.len() > NAMES_MAX {
        let more = names.split_off(NAMES_MAX - 1).len();
        names.push(format!("{more} more"));
    }
    let known = if names.is_empty() { "the test binary".to_owned() } else { names.join(", ") };
    format!("clear the cache if you change a binary, script or library other than {known}")
}

impl Cache {
    /// Creates the folder of a test, if the test has a cache.
    pub fn open(case: &impl Subject, settings: &Settings) -> Result<Option<Self>, String> {
        let Some(root) = &settings.cache else { return Ok(None) };
        let Settings { seed, timeout, cluster, name, identity, files, .. } = settings;
        let mut hash = Xxh3::new();
        hash.update(format!("{:?}", (seed, timeout, cluster, name, identity)).as_bytes());
        hash.update(case.identity().as_bytes());
        let own = std::env::current_exe().map_err(failed(Path::new("this program")))?;
        for path in files.iter().chain([&own]) {
            hash_file(&mut hash, path).map_err(failed(path))?;
        }
        let folder = root.join(format!("{:016x}", hash.digest()));
        fs::create_dir_all(&folder).map_err(failed(root))?;
        Ok(Some(Cache(folder)))
    }

    fn read(&self, name: &str) -> Result<Option<String>, String> {
        let path = self.0.join(name);
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => Ok(Some(String::from_utf8_lossy(&read.map_err(failed(&path))?).into_owned())),
        }
    }

    /// Returns the text of [`Cache::begin`].
    pub fn learned(&self) -> Result<Option<String>, String> {
        self.read(LEARNED)
    }

    /// Stores the result of the runs without faults. If it replaces another one, no schedule has passed.
    pub fn begin(&self, learned: &str, is_replacement: bool) -> Result<(), String> {
        if is_replacement {
            replace_file(&self.0.join(PASSED), "").map_err(failed(&self.0))?;
        }
        replace_file(&self.0.join(LEARNED), learned).map_err(failed(&self.0))
    }

    /// Returns the passed schedules, and the number of lines that are damaged, as by a kill during a write.
    pub fn passed(&self) -> Result<(BTreeMap<String, Passed>, usize), String> {
        let (mut passed, mut damaged) = (BTreeMap::new(), 0);
        for line in self.read(PASSED)?.unwrap_or_default().lines().filter(|it| !it.is_empty()) {
            match serde_json::from_str::<Row>(line) {
                Ok(row) if row.format == FORMAT => _ = passed.insert(row.schedule, row.passed),
                _ => damaged += 1,
            }
        }
        Ok((passed, damaged))
    }

    /// Stores a schedule that has passed.
    pub fn add(&self, schedule: &str, passed: &Passed) -> Result<(), String> {
        let row = Row { format: FORMAT, schedule: schedule.to_owned(), passed: passed.clone() };
        // The first line feed ends a torn line.
        let line = format!("\n{}\n", serde_json::to_string(&row).expect("all keys are strings"));
        let file = File::options().append(true).create(true).open(self.0.join(PASSED));
        file.and_then(|mut file| file.write_all(line.as_bytes())).map_err(failed(&self.0))
    }
}
