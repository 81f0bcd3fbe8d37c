//! What runs for an image: a saved one from an `archive`, a root file system in a folder, or a command of this machine.

mod archive;
mod eviction;
mod launch;
mod library;
mod signal;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use harness_vtime::{Base, Isolation, Store};

use crate::spec::Spec;
pub use archive::Health;
use archive::{Archive, Config};
pub use library::IMAGES_VARIABLE;
pub use signal::parse as parse_signal;

/// The `PATH` of a container whose image has none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The files, the entry point and the variables of an image.
#[derive(Clone, Debug)]
pub struct Image {
    /// Its files.
    pub base: Base,
    /// The files of an archive.
    _store: Option<Arc<Store>>,
    /// Whether its files are those of this machine.
    pub is_machine: bool,
    /// The beginning of each container's command.
    pub entry_point: Vec<OsString>,
    /// The rest of it, unless the container has its own.
    pub default_args: Vec<OsString>,
    /// Those of a container replace them.
    pub variables: BTreeMap<OsString, OsString>,
    /// They replace those of a container. `None` removes one.
    pub overrides: BTreeMap<OsString, Option<OsString>>,
    /// The working directory.
    pub directory: PathBuf,
    /// By name or number. Only an archive has one.
    pub user: Option<String>,
    /// The group behind it. The kubelet passes only the user on to containerd.
    pub group: Option<String>,
    /// Its `HEALTHCHECK`, which Kubernetes ignores.
    pub health: Health,
    /// The folders that each container gets as volumes of its own.
    pub volumes: Vec<PathBuf>,
    /// The signal that asks its program to stop.
    pub stop_signal: i32,
    /// The CPU time that a program may use without waiting.
    pub busy_limit: Option<Duration>,
    /// Whether its programs get [`harness_vtime::Launch::count_readings`].
    pub counts_readings: bool,
}

impl Image {
    /// Returns the image for a command, whose paths refer to its directory. Its first word is a program of this
    /// machine, or else a folder with a root file system or a saved image, which an entry point can follow.
    /// `PATH:NAME` selects one of several saved images.
    ///
    /// # Errors
    /// A sentence on why there is no such image.
    pub fn new(spec: &Spec) -> Result<Self, String> {
        let directory = spec.directory.clone().unwrap_or_default();
        let directory = std::path::absolute(Path::new(".").join(directory));
        let directory = directory.map_err(|error| format!("the working directory: {error}"))?;
        let (first, rest) = spec.words.split_first().ok_or("the command is empty")?;
        let path = directory.join(first);
        let mut image = match find_archive(first, &directory) {
            Some(archive) => Image::of_archive(&archive, rest)?,
            None if is_path(first) && path.is_dir() => Image::of_folder(&path, rest)?,
            None => Image::of_machine(spec, directory)?,
        };
        image.overrides = spec.variables.clone();
        image.variables.entry("PATH".into()).or_insert(DEFAULT_PATH.into());
        Ok(image)
    }

    /// Returns the files whose content identifies the saved image that a command begins with, if it does.
    pub fn archive_files(spec: &Spec) -> Vec<PathBuf> {
        let directory = spec.directory.clone().unwrap_or_default();
        let archive = spec.words.first().and_then(|first| find_archive(first, &directory));
        let Some(Archive { path, .. }) = archive else { return Vec::new() };
        // In a directory, one of these has the digests of all other files.
        let candidates = [path.join("index.json"), path.join("manifest.json"), path];
        candidates.into_iter().filter(|file| file.is_file()).collect()
    }

    fn with_base(base: Base) -> Self {
        Image {
            base,
            _store: None,
            is_machine: false,
            entry_point: Vec::new(),
            default_args: Vec::new(),
            variables: BTreeMap::new(),
            overrides: BTreeMap::new(),
            directory: "/".into(),
            user: None,
            group: None,
            health: Health::default(),
            volumes: Vec::new(),
            stop_signal: signal::TERMINATE,
            busy_limit: None,
            counts_readings: false,
        }
    }

    fn of_machine(spec: &Spec, directory: PathBuf) -> Result<Self, String> {
        let command = &spec.words;
        let own = spec.variables.get(OsStr::new("PATH")).cloned();
        let search_path = own.unwrap_or_else(|| std::env::var_os("PATH")).unwrap_or_default();
        let find = || {
            let mut launch = spec.launch(&Isolation::Namespaces)?;
            launch.env("PATH", &search_path).directory(&directory).find_program()
        };
        let program = directory.join(find().map_err(|error| error.to_string())?);
        let program: PathBuf = program.components().collect();
        let values = spec.variables.values().flatten();
        let lists = values.chain([&search_path]).flat_map(std::env::split_paths);
        let words = command[1..].iter().map(|word| directory.join(word));
        let mut needed: Vec<_> =
            lists.chain(words).chain([program.clone(), directory.clone()]).collect();
        needed = needed
            .into_iter()
            .flat_map(|it| it.canonicalize().ok().map(|real| [it, real]))
            .flatten()
            .collect();
        let mut base =
            Base::of_machine(&needed).map_err(|error| format!("cannot read /: {error}"))?;
        base.copy_loose_files(&directory);
        Ok(Image {
            is_machine: true,
            entry_point: [program.into()].into_iter().chain(command[1..].iter().cloned()).collect(),
            variables: [("PATH".into(), search_path)].into(),
            directory,
            ..Image::with_base(base)
        })
    }

    fn of_archive(archive: &Archive, entry_point: &[OsString]) -> Result<Self, String> {
        let store = Store::new().map_err(|error| error.to_string())?;
        let path: PathBuf = archive.path.components().collect();
        let explain = |why: String| format!("cannot unpack {}: {why}", path.display());
        let config = archive.unpack(&store.path("")).map_err(|error| explain(error.to_string()))?;
        let mut image =
            Image::configured(config, Base::of_store(&store, archive::FILES)).map_err(explain)?;
        if !entry_point.is_empty() {
            (image.entry_point, image.default_args) = (entry_point.to_vec(), Vec::new());
            image.entry_point.retain(|_| entry_point != [""]);
        }
        Ok(Image { _store: Some(Arc::new(store)), ..image })
    }

    fn configured(config: Config, base: Base) -> Result<Self, String> {
        let words = |list: Option<Vec<String>>| {
            Vec::from_iter(list.into_iter().flatten().map(OsString::from))
        };
        let (mut entry_point, default_args) = (words(config.entrypoint), words(config.cmd));
        // With this, a Dockerfile removes the entry point of its base.
        if entry_point == [""] {
            entry_point.clear();
        }
        let stop_signal = match config.stop_signal.as_deref() {
            None | Some("") => signal::TERMINATE,
            Some(name) => signal::parse(name)
                .ok_or_else(|| format!("its StopSignal {name:?} is not a valid signal"))?,
        };
        let variables = config.env.iter().flatten().filter_map(|variable| variable.split_once('='));
        let path = [("PATH", DEFAULT_PATH)].into_iter();
        let mut ids = config.user.iter().flat_map(|it| it.split(':')).filter(|it| !it.is_empty());
        let volumes =
            config.volumes.unwrap_or_default().into_keys().map(|it| Path::new("/").join(it));
        Ok(Image {
            entry_point,
            default_args,
            variables: path
                .chain(variables)
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            directory: Path::new("/").join(config.working_dir.unwrap_or_default()),
            user: Some(ids.next().unwrap_or("0").to_owned()),
            group: ids.next().map(str::to_owned),
            health: config.healthcheck.unwrap_or_default(),
            volumes: volumes.filter(|it| it.parent().is_some()).collect(),
            stop_signal,
            ..Image::with_base(base)
        })
    }

    fn of_folder(folder: &Path, entry_point: &[OsString]) -> Result<Self, String> {
        let base = Base::of_folder(folder);
        let base = base.map_err(|error| format!("cannot read {}: {error}", folder.display()))?;
        Ok(Image { entry_point: entry_point.to_vec(), ..Image::with_base(base) })
    }
}

fn is_path(word: &OsStr) -> bool {
    word.as_encoded_bytes().contains(&b'/')
}

/// A plain name is a program on the `PATH` even if a directory has the same name.
fn find_archive(word: &OsStr, directory: &Path) -> Option<Archive> {
    Archive::at(&directory.join(word)).filter(|archive| is_path(word) || archive.path.is_file())
}
