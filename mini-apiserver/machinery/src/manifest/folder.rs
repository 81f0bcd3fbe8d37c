//! Finds the manifests in a folder. No other module of this crate reads files.

use std::path::{Path, PathBuf};

use serde_json::Value;

const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// The keys of a kustomization that change no object.
const PLAIN_KEYS: [&str; 6] =
    ["apiVersion", "kind", "metadata", "resources", "bases", "configurations"];
/// The depth of folders at which a link or a kustomization must be leading in a circle.
const DEPTH_MAX: usize = 16;

/// The files that a path stands for.
#[derive(Debug, Default)]
pub struct Listing {
    /// The manifests, in the order of their names or of their kustomization.
    pub files: Vec<PathBuf>,
    /// A sentence on each key of a kustomization that has no effect.
    pub warnings: Vec<String>,
}

impl Listing {
    /// Lists a file, or the files `*.yaml`, `*.yml` and `*.json` below a folder. If it `follows_kustomizations`, a
    /// folder with one stands for the resources that it lists.
    ///
    /// # Errors
    /// A folder or a kustomization cannot be read, or a folder is a chart.
    pub fn of(path: &Path, follows_kustomizations: bool) -> Result<Self, String> {
        let mut listing = Listing::default();
        listing.add(path.to_owned(), follows_kustomizations, 0).map(|()| listing)
    }

    fn add(&mut self, path: PathBuf, follows: bool, depth: usize) -> Result<(), String> {
        let name = path.display();
        if !path.is_dir() {
            self.files.push(path);
            return Ok(());
        } else if depth > DEPTH_MAX {
            return Err(format!(
                "{name}: directories are nested more than {DEPTH_MAX} deep, or form a cycle"
            ));
        } else if path.join("Chart.yaml").is_file() {
            return Err(format!("{name} is a chart; use the output of `helm template`"));
        }
        let file = KUSTOMIZATIONS.map(|file| path.join(file)).into_iter().find(|it| it.is_file());
        let settings = file.as_deref().map_or(Ok(Value::Null), read)?;
        // An object of Flux can have the same file name.
        let file = file.filter(|_| settings["spec"].is_null());
        let mut paths = entries(&path).map_err(|error| format!("cannot read {name}: {error}"))?;
        paths.retain(|path| Some(path) != file.as_ref());
        if let Some(file) = file.filter(|_| follows) {
            let keys = settings.as_object().into_iter().flatten();
            let idle =
                keys.filter(|(key, value)| !is_empty(value) && !PLAIN_KEYS.contains(&key.as_str()));
            self.warnings.extend(idle.map(|(key, _)| {
                format!(
                    "{}: `{key}` has no effect; install the output of `kustomize build`",
                    file.display()
                )
            }));
            paths.clear();
            for key in ["resources", "bases"] {
                let names: Option<Vec<String>> = serde_json::from_value(settings[key].clone())
                    .map_err(|_| format!("{}: `{key}` must be a list of paths", file.display()))?;
                paths.extend(names.into_iter().flatten().map(|name| path.join(name)));
            }
        }
        paths.into_iter().try_for_each(|path| self.add(path, follows, depth + 1))
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

fn read(file: &Path) -> Result<Value, String> {
    let text = std::fs::read(file).map_err(|error| error.to_string()).and_then(super::decode);
    let text = text.map_err(|why| format!("cannot read {}: {why}", file.display()))?;
    let all = super::documents(&text)
        .map_err(|it| format!("{}, line {}: {}", file.display(), it.line, it.message))?;
    Ok(all.into_iter().map(|it| it.1).rfind(|it| !it.is_null()).unwrap_or_default())
}

/// Returns the manifests and the folders in a folder, without hidden ones.
fn entries(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| {
        let has_ending =
            |end: &&str| path.extension().is_some_and(|it| it.eq_ignore_ascii_case(end));
        let is_hidden = path.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
        !is_hidden && (path.is_dir() || ["yaml", "yml", "json"].iter().any(has_ending))
    });
    paths.sort();
    Ok(paths)
}
