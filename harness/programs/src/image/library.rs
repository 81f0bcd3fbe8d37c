//! Finds an image by its path or its name, and keeps its files in the cache, once for each digest.
//!
//! A tar file has to be read to learn its digest. So a link in the cache leads from the file's stamp, or from the ID
//! that an engine reports, to the image. Both appear by a rename, so readers need no lock.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use harness_env::Lock;
use harness_env::shell::quote;
use harness_vtime::Base;

use super::Image;
use super::archive::{Archive, FILES};
use super::eviction::{self, remove};
use crate::cache::{Activity, cache_directory, create_private, hash};

/// The variable that names a directory of saved images.
pub const IMAGES_VARIABLE: &str = "ANATOMY_IMAGES";
const ENGINES: [&str; 2] = ["docker", "podman"];
pub(super) const CONFIGURATION: &str = "config.json";

enum Source {
    Archive(Archive),
    /// With the ID that it has for the image.
    Engine(&'static str, String),
}

impl Image {
    /// Returns the saved image at a path, unless that `is_name`, or else the one with this name in `directory`, in Docker or in Podman. It starts
    /// processes, so call it [outside](harness_sim::program_driver::outside) a run.
    ///
    /// # Errors
    /// A sentence on why there is no such image. `remedy` is the command that gives an engine the image.
    pub fn load(
        (name, is_name): (&Path, bool),
        directory: Option<&Path>,
        remedy: Option<&str>,
    ) -> Result<Arc<Image>, String> {
        // It saves the restarts of a run the question to the engine, and cannot change that run.
        static LOADED: Lock<BTreeMap<u64, (Arc<Image>, PathBuf)>> = Lock::new(BTreeMap::new());
        let variable =
            std::env::var_os(IMAGES_VARIABLE).filter(|it| !it.is_empty()).map(PathBuf::from);
        let (text, directory) = (name.to_string_lossy(), directory.or(variable.as_deref()));
        let archive =
            Archive::at(name).filter(|_| !is_name).or_else(|| find_saved(&text, directory?));
        let key = hash((name, archive.as_ref().map(stamp)));
        if let Some((image, folder)) = LOADED.lock().get(&key) {
            eviction::note_use(folder);
            return Ok(image.clone());
        }
        let Some(source) = archive.map(Source::Archive).or_else(|| ask_engines(&text)) else {
            return Err(describe_missing((&text, is_name), directory, remedy));
        };
        let explain = |why: String| format!("cannot unpack the image {text}: {why}");
        let folder = unpack_once(&source).map_err(|error| explain(error.to_string()))?;
        let read =
            || Ok::<_, io::Error>(serde_json::from_slice(&fs::read(folder.join(CONFIGURATION))?)?);
        let parts = read().and_then(|config| Ok((config, Base::of_folder(&folder.join(FILES))?)));
        let (config, base) =
            parts.map_err(|error| explain(format!("{error}; remove {}", folder.display())))?;
        let image = Arc::new(Image::configured(config, base).map_err(explain)?);
        LOADED.lock().insert(key, (image.clone(), folder));
        Ok(image)
    }
}

/// Returns the name of an image's file, without its extension: `acme_api_2` for `acme/api:2`.
fn file_stem(name: &str) -> String {
    name.trim_suffix(":latest").replace(['/', ':', '@'], "_")
}

fn find_saved(name: &str, directory: &Path) -> Option<Archive> {
    let path = |extension| directory.join(file_stem(name) + extension);
    ["", ".tar", ".tar.gz", ".tgz", ".tar.zst", ".tar.xz"]
        .into_iter()
        .find_map(|it| Archive::at(&path(it)))
}

fn ask_engines(name: &str) -> Option<Source> {
    ENGINES.into_iter().find_map(|engine| {
        let output = Command::new(engine)
            .args(["image", "inspect", "--format={{.Id}}", "--", name])
            .output()
            .ok()?;
        let id = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        (output.status.success() && !id.is_empty()).then_some(Source::Engine(engine, id))
    })
}

fn describe_missing(
    (name, is_name): (&str, bool),
    directory: Option<&Path>,
    remedy: Option<&str>,
) -> String {
    if !is_name && Path::new(name).is_file() {
        return format!("{name} is not a saved image; create one with `docker image save`");
    } else if name.starts_with(['/', '.']) || name.contains(".tar") {
        return format!("the image {name} does not exist");
    }
    let remedy = remedy.map_or_else(|| format!("docker pull {}", quote(name)), str::to_owned);
    let file = file_stem(name) + ".tar";
    let saved = match directory {
        Some(directory) => directory.join(file).display().to_string(),
        None => format!("{file} in the directory that {IMAGES_VARIABLE} names"),
    };
    format!("neither Docker nor Podman has the image {name}; run `{remedy}`, or save it as {saved}")
}

/// Returns a number that changes with the content of an archive.
fn stamp(archive: &Archive) -> u64 {
    let files =
        [archive.path.join("index.json"), archive.path.join("manifest.json"), archive.path.clone()];
    let stamps = files.map(|file| {
        file.metadata().ok().map(|it| (it.dev(), it.ino(), it.size(), it.ctime(), it.ctime_nsec()))
    });
    hash((stamps, &archive.name))
}

/// Returns the folder of an image in the cache.
fn unpack_once(source: &Source) -> io::Result<PathBuf> {
    let cache = cache_directory()?.join("images");
    let key = match source {
        Source::Archive(archive) => stamp(archive),
        Source::Engine(_, id) => hash(id),
    };
    let link = cache.join(format!("{key:016x}.link"));
    eviction::note_use(&link);
    if let Ok(folder) = link.canonicalize() {
        return Ok(folder);
    }
    let unwritable =
        |error| io::Error::other(format!("cannot write to {}: {error}", cache.display()));
    let lock = create_private(&cache)
        .and_then(|()| File::create(cache.join("lock")))
        .map_err(unwritable)?;
    let _activity = Activity::begin_alone(&lock, "unpacking an image")?;
    if !link.exists() {
        let partial = cache.join("partial");
        remove(&partial);
        let id = fs::create_dir(&partial).and_then(|()| unpack(source, &partial, &cache));
        remove(&partial);
        _ = fs::remove_file(&link);
        symlink(id?, &link)?;
    }
    eviction::note_use(&link);
    eviction::evict(&cache)?;
    link.canonicalize()
}

/// Returns the name of the image's folder in `cache`.
fn unpack(source: &Source, partial: &Path, cache: &Path) -> io::Result<String> {
    let saved;
    let archive = match source {
        Source::Archive(archive) => archive,
        Source::Engine(engine, id) => {
            saved = Archive { path: partial.join("saved.tar"), name: None };
            let mut save = Command::new(engine);
            let output = save
                .args(["image", "save", "--output"])
                .arg(&saved.path)
                .arg(id)
                .stdin(Stdio::null())
                .output()?;
            if !output.status.success() {
                let printed = String::from_utf8_lossy(&output.stderr);
                return Err(io::Error::other(format!(
                    "`{engine} image save` has failed: {}",
                    printed.trim()
                )));
            }
            &saved
        }
    };
    let new = partial.join("image");
    fs::create_dir(&new)?;
    let (id, config) = archive.unpack_unless(&new, |id| cache.join(id).exists())?;
    if !cache.join(&id).exists() {
        fs::write(new.join(CONFIGURATION), serde_json::to_vec(&config)?)?;
        // A crash of the machine must not leave a whole name with half of its files.
        rustix::fs::syncfs(File::open(&new)?)?;
        fs::rename(new, cache.join(&id))?;
    }
    Ok(id)
}
