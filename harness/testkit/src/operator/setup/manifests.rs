//! Reads objects from files as people save them.

use std::path::Path;

use apimachinery::manifest::{self, Listing};
use serde_json::Value;

/// The API group of kustomize's own files.
const KUSTOMIZE: &str = "kustomize.config.k8s.io/";
const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// kustomize leaves out an object with this annotation, unless its value is `false`.
const LOCAL_CONFIG: &str = "config.kubernetes.io/local-config";

/// Objects to install, apply or delete.
#[derive(Clone, Debug, Default)]
pub struct Manifests {
    pub(crate) objects: Vec<Value>,
    /// What the summary has to say about the files.
    pub(crate) warnings: Vec<String>,
    /// The names of the CRDs from a chart's `crds` directory, which `helm upgrade` does not apply.
    pub(crate) install_only: Vec<String>,
}

impl Manifests {
    /// Reads manifests from a file or directory.
    ///
    /// A directory is searched recursively for `*.yaml`, `*.yml` and `*.json` files, in name order. If it has a
    /// `kustomization.yaml`, the listed resources are read instead.
    ///
    /// # Errors
    /// Returns an error if a file is unreadable or not a valid manifest, if there are no objects, or if a
    /// kustomization does more than list resources. In that case, read the output of `kustomize build`.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, String> {
        let path = path.as_ref();
        let Listing { files, warnings: unapplied } = Listing::of(path, true)?;
        // Without its patches, the test would pass an installation that the user does not have.
        if !unapplied.is_empty() {
            return Err(format!(
                "{} needs kustomize, which anatomy does not run:\n  {}",
                path.display(),
                unapplied.join("\n  ")
            ));
        }
        let mut manifests = Manifests::default();
        for file in files {
            let name = file.display().to_string();
            let content =
                std::fs::read(&file).map_err(|error| format!("cannot read {name}: {error}"))?;
            let first = manifests.objects.len();
            manifests.add_text(&name, content)?;
            if is_listed_by_kustomization(&file, path) {
                let objects = manifests.objects.split_off(first).into_iter();
                manifests.objects.extend(objects.filter(|object| !is_local_config(object)));
            }
        }
        manifests.require_objects(&path.display().to_string())
    }

    /// Parses JSON or multi-document YAML, encoded as UTF-8 or UTF-16.
    ///
    /// A `List` is expanded into its items. `name` is the file name to show in error messages.
    ///
    /// # Errors
    /// Returns an error if the content is not a valid manifest or has no objects.
    pub fn parse(name: &str, content: &[u8]) -> Result<Self, String> {
        let mut manifests = Manifests::default();
        manifests.add_text(name, content.to_vec())?;
        manifests.require_objects(name)
    }

    fn require_objects(self, name: &str) -> Result<Self, String> {
        if self.objects.is_empty() { Err(format!("{name} has no objects")) } else { Ok(self) }
    }

    fn add_text(&mut self, name: &str, content: Vec<u8>) -> Result<(), String> {
        let text = manifest::decode(content).map_err(|why| format!("cannot read {name}: {why}"))?;
        let objects = manifest::objects(&text)
            .map_err(|it| format!("{name}, line {}: {}", it.line, it.message))?;
        let mut lines = text.lines().enumerate().peekable();
        let mut is_install_only = false;
        for (start, object) in objects {
            if object["apiVersion"].as_str().is_some_and(|version| version.starts_with(KUSTOMIZE)) {
                return Err(format!(
                    "{name} is a kustomization; use the output of `kustomize build`"
                ));
            }
            // `helm template` names a file in the line after its first document marker.
            while let Some((_, line)) = lines.next_if(|(index, _)| *index <= start) {
                if let Some(source) = line.strip_prefix("# Source: ") {
                    is_install_only = source.contains("/crds/") && !source.contains("/templates/");
                }
            }
            if is_install_only && object["kind"] == "CustomResourceDefinition" {
                self.install_only.extend(object["metadata"]["name"].as_str().map(str::to_owned));
            }
            self.objects.push(object);
        }
        Ok(())
    }
}

/// `file` is one of the files that `top` stands for.
fn is_listed_by_kustomization(file: &Path, top: &Path) -> bool {
    let mut directories = file.ancestors().skip(1).take_while(|parent| parent.starts_with(top));
    directories.any(|parent| KUSTOMIZATIONS.iter().any(|name| parent.join(name).is_file()))
}

fn is_local_config(object: &Value) -> bool {
    object["metadata"]["annotations"].get(LOCAL_CONFIG).is_some_and(|value| value != "false")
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
    fn only_the_crds_directory_of_a_chart_is_install_only() {
        let comments = ["# Source: c/crds/a.yaml", "", "# Source: c/templates/crds/b.yaml"];
        let documents = comments.iter().zip(["a", "b", "c"]).map(|(comment, name)| {
            format!("---\n{comment}\napiVersion: v1\nkind: CustomResourceDefinition\nmetadata: {{name: {name}}}\n")
        });
        let manifests =
            Manifests::parse("f", String::from_iter(documents).as_bytes()).expect("valid");
        assert_eq!(manifests.install_only, ["a", "b"]);
    }

    #[test]
    fn error_names_file_line_and_cause() {
        for (content, expected) in [
            (&b"# nothing\n"[..], "f has no objects"),
            (b"\n\n---\nkind: A\n", "f, line 3: the document is not an object with `apiVersion`"),
            (b"apiVersion: v1\nkind: A\n", "needs a string for `metadata.name`"),
            (b"\n---\na: 1\n  b: 2\n", "f, line 4: invalid YAML"),
            (
                b"{apiVersion: kustomize.config.k8s.io/v1beta1, kind: Kustomization, metadata: {name: a}}",
                "f is a kustomization",
            ),
            (b"a: \xe4\n", "f: line 1 is not UTF-8"),
        ] {
            let error = Manifests::parse("f", content).expect_err(expected);
            assert!(error.contains(expected), "{error}");
        }
    }
}
