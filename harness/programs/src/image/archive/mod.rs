//! Unpacks an image in the forms in which docker, podman, buildx and skopeo save it: as a tar file or as a folder.
//!
//! `index` finds the image, `compression` reads its layers, and a `tree` applies them. Each part is compared with its
//! digest before it is used.

/// Returns an error with a formatted text.
macro_rules! refuse {
    ($($text:tt)*) => { return Err(io::Error::other(format!($($text)*))) };
}

mod compression;
mod index;
#[cfg(test)]
mod tests;
mod tree;
mod zstd;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256, SHA512};
use serde_json::Value;

pub(crate) use index::Config;
pub use index::Health;
use index::{Layer, Part, Source};
use tree::Tree;

/// The folder that gets the files of the image.
pub(crate) const FILES: &str = "files";
/// The signature of tar, and its place.
const TAR: (&[u8], usize) = (b"ustar", 257);
/// A file with such a name is taken for a damaged archive, and not for a program.
const EXTENSIONS: [&str; 9] = ["tar", "tgz", "gz", "zst", "xz", "bz2", "lz4", "zip", "oci"];
/// The size of a manifest or a configuration. Registries accept 4 MiB.
const JSON_MAX: u64 = 16 << 20;

/// A file or a folder with saved images.
pub(crate) struct Archive {
    pub path: PathBuf,
    /// The name or the tag of one of them.
    pub name: Option<String>,
}

impl Archive {
    /// Returns the archive that `PATH` or `PATH:NAME` names, if it is one.
    pub fn at(word: &Path) -> Option<Self> {
        if word.exists() {
            return is_archive(word).then(|| Archive { path: word.to_owned(), name: None });
        }
        let bytes = word.as_os_str().as_bytes();
        (0..bytes.len()).filter(|at| bytes[*at] == b':').find_map(|at| {
            let path = PathBuf::from(OsStr::from_bytes(&bytes[..at]));
            let name = Some(String::from_utf8_lossy(&bytes[at + 1..]).into_owned());
            is_archive(&path).then_some(Archive { path, name })
        })
    }

    /// Unpacks the image to [`FILES`] in an empty folder, and returns its configuration.
    pub fn unpack(&self, folder: &Path) -> io::Result<Config> {
        self.unpack_unless(folder, |_| false).map(|(_, config)| config)
    }

    /// Also returns a digest of the image, and leaves its files out if that `is_known`.
    pub fn unpack_unless(
        &self,
        folder: &Path,
        is_known: impl Fn(&str) -> bool,
    ) -> io::Result<(String, Config)> {
        let (scratch, unpacked) = (folder.join("scratch"), folder.join("archive"));
        let parts = match self.path.is_dir() {
            true => Parts::Folder(self.path.clone()),
            false => {
                let mut tree = Tree::create(&unpacked)?;
                tree.extract(&decompress(File::open(&self.path)?, &scratch)?)?;
                Parts::Tree(tree)
            }
        };
        let image = index::find(&parts, self.name.as_deref())?;
        let paths =
            image.layers.iter().filter(|it| it.content_digest.is_none()).map(|it| &it.part.path);
        let identity = serde_json::to_vec(&(&image.document, Vec::from_iter(paths)))?;
        let id = hexadecimal(ring::digest::digest(&SHA256, &identity).as_ref());
        if is_known(&id) {
            return Ok((id, image.config));
        }
        let mut files = Tree::create(&folder.join(FILES))?;
        for (Layer { part, content_digest }, number) in image.layers.iter().zip(1..) {
            let mut apply = || {
                let blob = parts.open(&part.path)?;
                // The digest of the content covers the compressed bytes too.
                verify(&blob, part.digest.as_deref().filter(|_| content_digest.is_none()))?;
                let tar = decompress(blob, &scratch)?;
                verify(&tar, content_digest.as_deref())?;
                files.apply(&tar)
            };
            apply()
                .map_err(|error| explain(format_args!("layer {number} ({})", part.path), &error))?;
        }
        files.finish()?;
        if let Parts::Tree(_) = parts {
            fs::remove_dir_all(unpacked)?;
        }
        Ok((id, image.config))
    }
}

fn is_archive(path: &Path) -> bool {
    let Ok(found) = path.metadata() else { return false };
    if found.is_dir() {
        // The second pair is the format `dir` of skopeo and podman.
        let signs = [["oci-layout", "index.json"], ["version", "manifest.json"]];
        return signs.iter().any(|names| names.iter().all(|it| path.join(it).is_file()));
    }
    if !found.is_file() {
        return false;
    }
    let head = File::open(path).and_then(|file| head(&file)).unwrap_or_default();
    let has_extension = path.extension().is_some_and(|own| EXTENSIONS.iter().any(|it| own == *it));
    compression::of(&head).is_some()
        || head.get(TAR.1..).is_some_and(|it| it.starts_with(TAR.0))
        || has_extension && found.permissions().mode() & 0o111 == 0
}

/// The files of an archive.
enum Parts {
    Tree(Tree),
    /// Its links can lead anywhere, as those of a build cache do.
    Folder(PathBuf),
}

impl Parts {
    fn open(&self, path: &str) -> io::Result<File> {
        let opened = match self {
            Parts::Tree(tree) => tree.read(Path::new(path)),
            Parts::Folder(folder) => File::open(folder.join(path)),
        };
        opened.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => io::Error::new(error.kind(), "it is missing"),
            _ => error,
        })
    }
}

impl Source for Parts {
    fn has(&self, path: &str) -> bool {
        !self.open(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    fn read(&self, Part { path, digest }: &Part) -> io::Result<Value> {
        let read = || {
            let file = self.open(path)?;
            if file.metadata()?.len() > JSON_MAX {
                refuse!("it is larger than {} MiB", JSON_MAX >> 20);
            }
            verify(&file, digest.as_deref())?;
            Ok(serde_json::from_reader(io::BufReader::new(file))?)
        };
        read().map_err(|error| explain(path, &error))
    }
}

/// Returns the first block of a file, which stays at its start.
fn head(mut file: &File) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    file.take(512).read_to_end(&mut head)?;
    file.rewind().map(|()| head)
}

/// Returns a file without its compression. A new one has the name `scratch` only for a moment.
fn decompress(file: File, scratch: &Path) -> io::Result<File> {
    let Some((name, decode)) = compression::of(&head(&file)?) else { return Ok(file) };
    let mut plain = File::create_new(scratch)?;
    fs::remove_file(scratch)?;
    io::copy(&mut decode(io::BufReader::new(file))?, &mut plain).map_err(|error| {
        match error.kind() {
            io::ErrorKind::StorageFull => io::Error::other("its files do not fit in memory"),
            _ => explain(format_args!("its {name} data is damaged or truncated"), &error),
        }
    })?;
    plain.rewind().map(|()| plain)
}

/// Compares a file, which stays at its start, with a digest.
fn verify(mut file: &File, digest: Option<&str>) -> io::Result<()> {
    let Some(digest) = digest else { return Ok(()) };
    let (mut context, expected) = match digest.split_once(':') {
        Some(("sha256", expected)) => (Context::new(&SHA256), expected),
        Some(("sha512", expected)) => (Context::new(&SHA512), expected),
        _ => {
            refuse!("its digest {digest:?} is neither sha256 nor sha512");
        }
    };
    let mut buffer = vec![0; 1 << 16];
    while let length @ 1.. = file.read(&mut buffer)? {
        context.update(&buffer[..length]);
    }
    if hexadecimal(context.finish().as_ref()) != expected {
        refuse!("it is damaged: its content does not match the digest {digest}");
    }
    file.rewind()
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

fn explain(place: impl std::fmt::Display, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{place}: {error}"))
}
