//! Keeps what the runs without faults have shown, and the schedules that have passed.
//!
//! Each test has a folder whose name is the hash of its settings, its manifests, our variables and this program. So a folder is only
//! read by the build that has written it, and shards can share it.
//!
//! Which files a real program needs shows only when it runs. So the folder also lists the [inputs] of all runs so far,
//! each with a hash, and a result is stored after its inputs. If any of them has changed, the folder starts empty.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use harness_env::Lock;
use harness_env::real::replace_file;
use harness_vtime::inputs::{self, Input};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::operator::Operator;
use crate::search::report::coverage::Passed;
use crate::search::run::settings::Settings;

pub(super) const FORMAT: u32 = 1;
const LEARNED: &str = "without-faults.json";
const PASSED: &str = "passed.jsonl";
/// Each record is a [`state`] of [`STATE_LENGTH`] digits, followed by an [encoded](Input::encode) input.
const INPUTS: &str = "inputs";
const STATE_LENGTH: usize = 16;
/// Files that differ between two CI jobs with the same software.
const IDENTITIES: [&str; 4] =
    ["/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/resolv.conf"];
/// The starts of the variables that differ between two shells or CI jobs, or between the shards of a test.
const PASSING_VARIABLES: [&str; 16] = [
    "_=",
    "ACTIONS_",
    "ANATOMY_",
    "BUILD_",
    "BUILDKITE_",
    "CI_",
    "CIRCLE_",
    "GITHUB_",
    "HOSTNAME=",
    "INVOCATION_ID=",
    "JOURNAL_STREAM=",
    "OLDPWD=",
    "RUNNER_",
    "SHLVL=",
    "SSH_",
    "SYSTEMD_EXEC_PID=",
];
/// Python's compiled files contain the time of their installation. Their sources are inputs too.
const COMPILED: &str = "__pycache__";

/// The folder of a test.
pub(super) struct Cache {
    folder: PathBuf,
    /// The inputs that the folder lists. `None` if the test has no real program.
    inputs: Option<Lock<BTreeSet<Input>>>,
}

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

/// Returns a hash of what a program can learn from an input.
fn state(input: &Input) -> String {
    let (path, mut hash) = (&input.path, Xxh3::new());
    let read = path.metadata().and_then(|found| {
        hash.update(if found.is_dir() { b"d" } else { b"f" });
        if found.is_file() {
            hash_file(&mut hash, path)?;
        } else if found.is_dir() && input.is_opened {
            let names = fs::read_dir(path)?.map(|entry| entry.map(|entry| entry.file_name()));
            for name in names.collect::<io::Result<BTreeSet<_>>>()? {
                // Editors and version control keep hidden files beside a program's modules.
                if name != COMPILED && !name.as_bytes().starts_with(b".") {
                    hash.update(&[name.as_bytes(), b"/"].concat());
                }
            }
        }
        Ok(())
    });
    hash.update(&[read.is_ok().into()]);
    format!("{:0STATE_LENGTH$x}", hash.digest())
}

/// Returns the inputs in the file [`INPUTS`], unless one has changed or a record is damaged.
fn unchanged_inputs(records: &[u8]) -> Option<BTreeSet<Input>> {
    let check = |record: &[u8]| {
        let (stored, input) = record.split_at_checked(STATE_LENGTH)?;
        Input::decode(input).filter(|input| state(input).as_bytes() == stored)
    };
    records.split_inclusive(|byte| *byte == 0).map(check).collect()
}

fn is_relevant(input: &Input) -> bool {
    !IDENTITIES.iter().any(|name| input.path == Path::new(name))
        && !input.path.iter().any(|name| name == COMPILED)
}

fn failed(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot use {} as a cache: {error}", path.display())
}

/// Says which changes a cache does not notice, after a semicolon.
pub(super) fn limit(settings: &Settings) -> &'static str {
    let is_library = settings.identity.is_empty();
    if is_library {
        "; clear the cache if you change a file that the test binary reads"
    } else {
        ""
    }
}

/// Returns the variables that an operator or a stub inherits, each as `NAME=VALUE` with a zero at its end.
fn inherited_variables() -> BTreeSet<Vec<u8>> {
    let all = std::env::vars_os()
        .map(|(name, value)| [name.as_bytes(), b"=", value.as_bytes(), b"\0"].concat());
    all.filter(|it| !PASSING_VARIABLES.iter().any(|start| it.starts_with(start.as_bytes())))
        .collect()
}

impl Cache {
    /// Creates the folder of a test, if the test has a cache.
    pub fn open(case: &Operator, settings: &Settings) -> Result<Option<Self>, String> {
        let Some(root) = &settings.cache else { return Ok(None) };
        let Settings { seed, timeout, cluster, name, identity, files, .. } = settings;
        let mut hash = Xxh3::new();
        hash.update(format!("{:?}", (seed, timeout, cluster, name, identity)).as_bytes());
        hash.update(case.identity().as_bytes());
        inherited_variables().iter().for_each(|variable| hash.update(variable));
        let own = std::env::current_exe().map_err(failed(Path::new("this program")))?;
        for path in files.iter().chain([&own]) {
            hash_file(&mut hash, path).map_err(failed(path))?;
        }
        let has_real_programs = !case.has_exact_digest();
        if has_real_programs {
            // Inputs have absolute paths, so those of one checkout say nothing about another.
            let directory = std::env::current_dir().map_err(failed(root))?;
            hash.update(directory.as_os_str().as_bytes());
        }
        let folder = root.join(format!("{:016x}", hash.digest()));
        fs::create_dir_all(&folder).map_err(failed(root))?;
        let mut cache = Cache { folder, inputs: None };
        if has_real_programs {
            inputs::start().map_err(failed(root))?;
            cache.inputs = Some(Lock::new(cache.check_inputs()?));
        }
        Ok(Some(cache))
    }

    /// Returns the listed inputs. If one has changed, it empties the folder.
    fn check_inputs(&self) -> Result<BTreeSet<Input>, String> {
        if let Some(inputs) = unchanged_inputs(&self.read(INPUTS)?.unwrap_or_default()) {
            return Ok(inputs);
        }
        // The list goes last, so that an interruption leaves no result without it.
        for name in [PASSED, LEARNED, INPUTS] {
            match fs::remove_file(self.folder.join(name)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed.map_err(failed(&self.folder))?,
            }
        }
        Ok(BTreeSet::new())
    }

    /// Lists the inputs that runs have had since the last call. Returns whether one of them exists.
    fn store_inputs(&self) -> Result<bool, String> {
        let Some(listed) = &self.inputs else { return Ok(false) };
        let (mut listed, log) = (listed.lock(), inputs::log().map_err(failed(&self.folder))?);
        let (mut records, mut has_new_file) = (Vec::new(), false);
        for input in inputs::parse(&log).filter(is_relevant) {
            if listed.insert(input.clone()) {
                has_new_file |= input.path.exists();
                records.extend(state(&input).bytes().chain(input.encode()));
            }
        }
        self.append(INPUTS, &records).map(|()| has_new_file)
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, String> {
        let path = self.folder.join(name);
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(failed(&path)),
        }
    }

    fn read_text(&self, name: &str) -> Result<Option<String>, String> {
        Ok(self.read(name)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn append(&self, name: &str, bytes: &[u8]) -> Result<(), String> {
        let file = File::options().append(true).create(true).open(self.folder.join(name));
        file.and_then(|mut file| file.write_all(bytes)).map_err(failed(&self.folder))
    }

    fn forget_passed(&self) -> Result<(), String> {
        replace_file(&self.folder.join(PASSED), "").map_err(failed(&self.folder))
    }

    /// Returns the text of [`Cache::begin`].
    pub fn learned(&self) -> Result<Option<String>, String> {
        self.read_text(LEARNED)
    }

    /// Stores the result of the runs without faults. If it replaces another one, no schedule has passed.
    pub fn begin(&self, learned: &str, is_replacement: bool) -> Result<(), String> {
        if is_replacement {
            self.forget_passed()?;
        }
        self.store_inputs()?;
        replace_file(&self.folder.join(LEARNED), learned).map_err(failed(&self.folder))
    }

    /// Returns the passed schedules, and the number of lines that are damaged, as by a kill during a write.
    pub fn passed(&self) -> Result<(BTreeMap<String, Passed>, usize), String> {
        // The repeated baseline has used other files than before, for example because PYTHONPATH has changed.
        if self.store_inputs()? {
            self.forget_passed()?;
        }
        let (mut passed, mut damaged) = (BTreeMap::new(), 0);
        for line in self.read_text(PASSED)?.unwrap_or_default().lines().filter(|it| !it.is_empty())
        {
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
        self.store_inputs()?;
        self.append(PASSED, line.as_bytes())
    }
}
