//! Resources: the names, paths and verbs of a kind.

use std::sync::{Arc, LazyLock};

use crate::custom::properties::Custom;
use crate::json_path::JsonPath;
use crate::schema::{Schema, Type};

/// The verbs of a resource that supports all of them, in the order of discovery.
pub const ALL_VERBS: [&str; 8] =
    ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"];

/// A part of an object, or an action on it, with a path of its own.
#[derive(Clone, Debug, PartialEq)]
pub struct Subresource {
    /// The name, for example `status`.
    pub name: String,
    /// Group, version and kind of its documents; group and version are empty if they are those of
    /// the resource.
    pub kind: (String, String, String),
    /// The verbs.
    pub verbs: Vec<String>,
}

/// A column that a CustomResourceDefinition adds to tables.
#[derive(Clone, Debug, PartialEq)]
pub struct PrinterColumn {
    /// The heading.
    pub name: String,
    /// `string`, `integer`, `number`, `boolean` or `date`.
    pub ty: String,
    /// The OpenAPI format; usually empty.
    pub format: String,
    /// The description.
    pub description: String,
    /// 0 for the default view; others appear with `-o wide`.
    pub priority: i64,
    /// The path of the value.
    pub path: JsonPath,
}

/// Rules for writing objects of a kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteRules {
    /// Whether `metadata.generation` counts the changes of all but metadata and status.
    pub counts_generation: bool,
    /// Whether PUT creates an absent object.
    pub is_created_by_put: bool,
    /// Whether an update must name the version that it replaces.
    pub requires_version: bool,
}

/// A kind of object in one version of its group, and the path under which it is served.
#[derive(Clone, Debug, PartialEq)]
pub struct Resource {
    /// The group; empty for the core group.
    pub group: String,
    /// The version.
    pub version: String,
    /// The name in URLs, for example `deployments`.
    pub plural: String,
    /// The singular name, for example `deployment`.
    pub singular: String,
    /// The kind, for example `Deployment`.
    pub kind: String,
    /// The kind of lists, for example `DeploymentList`.
    pub list_kind: String,
    /// Whether objects belong to namespaces.
    pub is_namespaced: bool,
    /// The verbs.
    pub verbs: Vec<String>,
    /// The short names that kubectl accepts.
    pub short_names: Vec<String>,
    /// The categories, for example `all`.
    pub categories: Vec<String>,
    /// The subresources, ordered by name.
    pub subresources: Vec<Subresource>,
    /// The directory of the objects in etcd, below `/registry/` and without slashes at its ends.
    pub directory: String,
    /// Group and version in which Kubernetes stores the objects, for example `apps/v1`. Discovery
    /// shows a hash of it.
    pub storage_version: String,
    /// The types of its fields.
    pub schema: Arc<Schema>,
    /// The type of an object.
    pub ty: Type,
    /// The fields that selectors can use besides name and namespace: the name in a selector, and the
    /// path in the object.
    pub selectable_fields: Vec<(String, String)>,
    /// The rules for writing objects.
    pub writes: WriteRules,
    /// The columns of a custom resource after its name.
    pub columns: Vec<PrinterColumn>,
    /// The warning of every response, if this version is deprecated.
    pub deprecation: Option<String>,
    /// The properties that only custom resources have.
    pub custom: Option<Arc<Custom>>,
}

impl Resource {
    /// Returns the built-in resources, in the order of discovery.
    pub fn builtin() -> &'static [Arc<Resource>] {
        static BUILTIN: LazyLock<Vec<Arc<Resource>>> =
            LazyLock::new(|| parse(include_str!("../data/resources.txt")));
        &BUILTIN
    }

    /// Returns the built-in resource of an object.
    pub fn builtin_of(object: &serde_json::Value) -> Option<&'static Resource> {
        let mut all = Resource::builtin().iter().map(|it| &**it);
        all.find(|it| object["kind"] == *it.kind && object["apiVersion"] == it.api_version())
    }

    /// Whether a CustomResourceDefinition defines it.
    pub fn is_custom(&self) -> bool {
        self.custom.is_some()
    }

    /// Returns `apiVersion`, for example `v1` or `apps/v1`.
    pub fn api_version(&self) -> String {
        qualify_version(&self.group, &self.version)
    }

    /// Returns group and plural name, which identify a resource in all its versions.
    pub fn id(&self) -> (&str, &str) {
        (&self.group, &self.plural)
    }

    /// Returns the name that messages use, for example `pods` or `deployments.apps`.
    pub fn qualified(&self) -> String {
        qualify(&self.plural, &self.group)
    }

    /// Returns a subresource.
    pub fn subresource(&self, name: &str) -> Option<&Subresource> {
        self.subresources.iter().find(|subresource| subresource.name == name)
    }

    /// Whether the resource supports a verb.
    pub fn has_verb(&self, verb: &str) -> bool {
        self.verbs.iter().any(|known| known == verb)
    }

    /// Whether the status is written through its own path.
    pub fn has_status(&self) -> bool {
        self.subresource("status").is_some()
    }

    /// Returns the key of an object in etcd; `namespace` is empty for cluster-scoped kinds.
    pub fn key(&self, namespace: &str, name: &str) -> String {
        let slash = if namespace.is_empty() { "" } else { "/" };
        ["/registry/", &self.directory, "/", namespace, slash, name].concat()
    }

    /// Returns the prefix of the keys of all objects, or of those of one namespace.
    pub fn prefix(&self, namespace: &str) -> String {
        self.key(namespace, "")
    }

    /// Returns the path of an object in URLs; `namespace` is empty for cluster-scoped kinds.
    pub fn path(&self, namespace: &str, name: &str) -> String {
        let root = if self.group.is_empty() { "api" } else { "apis" };
        let (version, plural) = (self.api_version(), &self.plural);
        match namespace {
            "" => format!("/{root}/{version}/{plural}/{name}"),
            namespace => format!("/{root}/{version}/namespaces/{namespace}/{plural}/{name}"),
        }
    }
}

/// Prepends the group to a version.
fn qualify_version(group: &str, version: &str) -> String {
    if group.is_empty() { version.to_string() } else { format!("{group}/{version}") }
}

/// Appends the group to a name.
pub(crate) fn qualify(name: &str, group: &str) -> String {
    if group.is_empty() { name.to_string() } else { format!("{name}.{group}") }
}

/// Parses `data/resources.txt`; its header describes the format.
///
/// # Panics
/// If the table, which is part of the program, is malformed.
fn parse(text: &str) -> Vec<Arc<Resource>> {
    let schema = Schema::builtin();
    let mut resources: Vec<Resource> = Vec::new();
    let (mut group, mut version) = ("", "");
    for line in text.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
        let mut words = line.trim_start().split(' ');
        let mut next = || words.next().unwrap_or_else(|| panic!("resources.txt: {line}"));
        if let Some(subresource) = line.strip_prefix("    ") {
            let last = resources.last_mut().expect("a subresource follows its resource");
            let (name, kind, verbs) = (next(), next(), next());
            assert!(verbs.starts_with("verbs="), "resources.txt: {subresource}");
            let mut kind = kind.rsplitn(3, '/').map(str::to_string);
            let mut part = || kind.next().unwrap_or_default();
            let (kind, version, group) = (part(), part(), part());
            let verbs = self::verbs(&verbs["verbs=".len()..]);
            last.subresources.push(Subresource {
                name: name.to_string(),
                kind: (group, version, kind),
                verbs,
            });
        } else if line.starts_with("  ") {
            let (plural, singular, kind, scope) = (next(), next(), next(), next());
            let package = if group.is_empty() { "core" } else { group.split('.').next().unwrap() };
            let ty = schema.find(&format!("{package}.{version}.{kind}"));
            let mut resource = Resource {
                group: group.to_string(),
                version: version.to_string(),
                plural: plural.to_string(),
                singular: singular.to_string(),
                kind: kind.to_string(),
                list_kind: format!("{kind}List"),
                is_namespaced: scope == "namespaced",
                verbs: Vec::new(),
                short_names: Vec::new(),
                categories: Vec::new(),
                subresources: Vec::new(),
                directory: plural.to_string(),
                storage_version: qualify_version(group, version),
                schema: schema.clone(),
                ty: ty.unwrap_or_else(|| panic!("resources.txt: no type for {line}")),
                selectable_fields: Vec::new(),
                writes: WriteRules::default(),
                columns: Vec::new(),
                deprecation: None,
                custom: None,
            };
            for word in words {
                match word.split_once('=') {
                    Some(("verbs", words)) => resource.verbs = verbs(words),
                    Some(("short", names)) => resource.short_names = list(names),
                    Some(("categories", names)) => resource.categories = list(names),
                    Some(("fields", fields)) => {
                        let field = |field: String| match field.split_once(':') {
                            Some((name, path)) => (name.to_string(), path.to_string()),
                            None => (field.clone(), field),
                        };
                        resource.selectable_fields = list(fields).into_iter().map(field).collect();
                    }
                    Some(("deprecated", words)) => {
                        let (since, successor) = words.split_once(',').unwrap_or((words, ""));
                        let (version, kind) = (resource.api_version(), &resource.kind);
                        let mut warning = format!("{version} {kind} is deprecated in {since}+");
                        if let Some((version, kind)) = successor.split_once(',') {
                            warning += &format!("; use {version} {kind}");
                        }
                        resource.deprecation = Some(warning);
                    }
                    Some(("writes", words)) => {
                        let has = |word: &str| words.split(',').any(|known| known == word);
                        resource.writes = WriteRules {
                            counts_generation: has("generation"),
                            is_created_by_put: has("put"),
                            requires_version: has("version"),
                        };
                    }
                    Some(("key", directory)) => resource.directory = directory.to_string(),
                    Some(("storage", version)) => resource.storage_version = version.to_string(),
                    _ => panic!("resources.txt: unknown word {word} in {line}"),
                }
            }
            resources.push(resource);
        } else {
            (group, version) = line.split_once('/').unwrap_or(("", line));
        }
    }
    resources.into_iter().map(Arc::new).collect()
}

fn list(text: &str) -> Vec<String> {
    text.split(',').map(str::to_string).collect()
}

fn verbs(text: &str) -> Vec<String> {
    if text == "all" { ALL_VERBS.map(str::to_string).to_vec() } else { list(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(plural: &str) -> &'static Resource {
        Resource::builtin().iter().find(|resource| resource.plural == plural).expect(plural)
    }

    #[test]
    fn names_and_keys_equal_those_of_kubernetes() {
        let deployments = find("deployments");
        assert_eq!(deployments.api_version(), "apps/v1");
        assert_eq!(deployments.qualified(), "deployments.apps");
        assert_eq!(deployments.key("a", "b"), "/registry/deployments/a/b");
        assert_eq!(find("nodes").key("", "n"), "/registry/minions/n");
        assert_eq!(find("nodes").path("", "n"), "/api/v1/nodes/n");
        assert_eq!(deployments.path("a", "b"), "/apis/apps/v1/namespaces/a/deployments/b");
        assert_eq!(find("services").prefix(""), "/registry/services/specs/");
    }

    #[test]
    fn category_with_the_name_of_all_verbs_is_kept() {
        assert_eq!(find("deployments").categories, ["all"]);
        assert_eq!(find("deployments").verbs, ALL_VERBS);
    }

    #[test]
    fn subresource_of_another_group_keeps_its_group_and_version() {
        let scale = find("deployments").subresource("scale").expect("deployments can be scaled");
        assert_eq!(scale.kind, ("autoscaling".into(), "v1".into(), "Scale".into()));
    }
}
