//! Generates the tables in `data/` from the source of a Kubernetes release:
//!
//! ```text
//! ANATOMY_UPDATE_TABLES=/path/to/kubernetes cargo test -p apimachinery --test it generated -- --include-ignored
//! ```
//!
//! It reads the Go types in `staging/src/k8s.io` and the stable versions in `api/discovery`. Without
//! the variable, it compares `resources.txt` with the recorded discovery of a real server.
//!
//! Kubernetes has the rest in functions, so it is written by hand, and the generator keeps it: the
//! headers, the defaults of known fields, the last words of a resource, `rules/` and `openapi.txt`.

mod go;
mod resources;
mod types;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// The folders in `staging/src/k8s.io` whose packages are named `GROUP/VERSION`.
const PACKAGES: [&str; 4] = [
    "api",
    "apiextensions-apiserver/pkg/apis",
    "apimachinery/pkg/apis",
    "kube-aggregator/pkg/apis",
];

fn own(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the names and paths of the entries of a folder, and none for a file.
fn entries(folder: &Path) -> Vec<(String, PathBuf)> {
    if folder.is_file() {
        return Vec::new();
    }
    let entries = fs::read_dir(folder).unwrap_or_else(|why| panic!("{}: {why}", folder.display()));
    let entries = entries.map(|entry| entry.expect("a readable folder"));
    entries.map(|entry| (entry.file_name().to_string_lossy().into(), entry.path())).collect()
}

fn is_stable(version: &str) -> bool {
    version.strip_prefix('v').is_some_and(|number| number.parse::<u32>().is_ok())
}

fn read_types(kubernetes: &Path) -> go::Types {
    let mut types = go::Types::default();
    let roots = PACKAGES.map(|folder| entries(&kubernetes.join("staging/src/k8s.io").join(folder)));
    for (group, path) in roots.into_iter().flatten() {
        for (version, path) in entries(&path).into_iter().filter(|(name, _)| is_stable(name)) {
            for (name, path) in entries(&path) {
                if name.ends_with(".go") && !name.ends_with("_test.go") {
                    types.read(&format!("{group}.{version}"), &read(&path));
                }
            }
        }
    }
    types
}

fn read_discovery(kubernetes: &Path) -> Vec<Value> {
    let files = entries(&kubernetes.join("api/discovery")).into_iter().filter(|(name, _)| {
        name.trim_end_matches(".json").rsplit_once("__").is_some_and(|(_, last)| is_stable(last))
    });
    files.map(|(name, path)| serde_json::from_str(&read(&path)).expect(&name)).collect()
}

/// Returns the path and the new text of a table. `generate` gets its old text.
fn regenerate(name: &str, generate: impl FnOnce(&str) -> String) -> (PathBuf, String) {
    let path = own("data").join(name);
    let old = read(&path);
    let header = old.split_inclusive('\n').take_while(|line| line.starts_with('#'));
    let new = header.collect::<String>() + &generate(&old);
    (path, new)
}

#[test]
fn table_of_resources_matches_discovery() {
    if let Some(kubernetes) = std::env::var_os("ANATOMY_UPDATE_TABLES").map(PathBuf::from) {
        let (go, lists) = (read_types(&kubernetes), read_discovery(&kubernetes));
        let kinds = resources::kinds(&lists);
        let unknown: Vec<_> = kinds.iter().filter(|kind| !go.structs.contains_key(*kind)).collect();
        assert!(unknown.is_empty(), "no package in PACKAGES declares {unknown:?}");
        for (path, text) in [
            regenerate("resources.txt", |old| resources::table(&lists, old)),
            regenerate("types.txt", |old| types::api_types(&go, &kinds, old)),
            regenerate("go-types.txt", |_| types::go_types(&go, "core.v1.PodTemplateSpec")),
        ] {
            fs::write(path, text).expect("data/ can be written");
        }
        return;
    }
    let recording = read(&own("../tests/reference/discovery.json"));
    let recording: Value = serde_json::from_str(&recording).expect("JSON");
    let stories = recording["stories"].as_array().into_iter().flatten();
    let steps = stories.filter_map(|story| story["steps"].as_array()).flatten();
    let bodies = steps.map(|step| step["response"]["body"].clone());
    let lists: Vec<Value> = bodies.filter(|body| body["kind"] == "APIResourceList").collect();
    let (path, expected) = regenerate("resources.txt", |old| resources::table(&lists, old));
    assert_eq!(read(&path), expected);
}

#[test]
fn declarations_become_lines_and_known_fields_keep_their_defaults() {
    let source = r#"
import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

type Colour string

type Bird struct {
	Body `json:",inline" protobuf:"bytes,1,opt,name=body"`
	// +listType=map
	// +listMapKey=laidAt
	Eggs []Egg `json:"eggs,omitempty" patchStrategy:"merge" patchMergeKey:"laidAt" protobuf:"bytes,2"`
	// +default=2
	Wings *int32 `json:"wings,omitempty" protobuf:"varint,3,opt,name=wings"`
}

type Body struct {
	RGB map[Colour]Colour `json:"rgb,omitempty" protobuf:"bytes,4,rep,name=rgb"`
}

// +structType=atomic
type Egg struct {
	LaidAt metav1.Time `json:"laidAt" protobuf:"bytes,1,opt,name=laidAt"`
}
"#;
    let mut go = go::Types::default();
    go.read("zoo.v1", source);
    let old = "zoo.v1.Bird\n  rgb 1.4 map:string = {}\n  gone 9 bool\nzoo.v1.Dodo\n";
    let expected = "\
zoo.v1.Bird
  rgb 1.4 map:string = {}
  eggs 2 []zoo.v1.Egg list=laidAt merge=laidAt
  wings 3 *int32 = 2
zoo.v1.Egg map=atomic
  laidAt 1 time required
";
    assert_eq!(types::api_types(&go, &[], old), expected);
    let expected = "\
v1.Bird
  Body v1.Body -
  Eggs []v1.Egg
  Wings *int32
v1.Body
  RGB map[v1.Colour]v1.Colour rgb
v1.Egg
  LaidAt v1.Time
";
    assert_eq!(types::go_types(&go, "zoo.v1.Bird"), expected);
}
