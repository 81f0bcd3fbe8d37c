//! The resources of the API: the built-in ones, and those that manifests define.

use apimachinery::{Resource, items};
use serde_json::Value;

use super::{Manifests, text};

/// A kind of object in one version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiResource {
    /// `apps/v1`.
    pub api_version: String,
    /// `Deployment`.
    pub kind: String,
    /// `deployments`.
    pub plural: String,
    /// Whether its objects belong to namespaces.
    pub is_namespaced: bool,
    /// Whether a manifest defines it.
    pub is_custom: bool,
    short_names: Vec<String>,
}

impl ApiResource {
    fn built_in(resource: &Resource) -> Self {
        ApiResource {
            api_version: resource.api_version(),
            kind: resource.kind.clone(),
            plural: resource.plural.clone(),
            is_namespaced: resource.is_namespaced,
            is_custom: false,
            short_names: resource.short_names.clone(),
        }
    }

    /// Returns the versions that an object defines, if it is a CustomResourceDefinition.
    pub(crate) fn defined_by(object: &Value) -> impl Iterator<Item = ApiResource> {
        let is_definition = object["kind"] == "CustomResourceDefinition";
        let versions = items(&object["spec"]["versions"]).filter(move |_| is_definition);
        versions.filter(|version| version["served"] == true).map(|version| {
            let short_names = items(&object["spec"]["names"]["shortNames"]);
            ApiResource {
                api_version: format!("{}/{}", text(object, "/spec/group"), text(version, "/name")),
                kind: text(object, "/spec/names/kind").to_owned(),
                plural: text(object, "/spec/names/plural").to_owned(),
                is_namespaced: object["spec"]["scope"] == "Namespaced",
                is_custom: true,
                short_names: short_names.filter_map(Value::as_str).map(str::to_owned).collect(),
            }
        })
    }

    /// Returns the path of its objects in a namespace; in all if that is empty.
    pub fn path(&self, namespace: &str) -> String {
        let root = if self.api_version.contains('/') { "apis" } else { "api" };
        let (version, plural) = (&self.api_version, &self.plural);
        match self.is_namespaced && !namespace.is_empty() {
            true => format!("/{root}/{version}/namespaces/{namespace}/{plural}"),
            false => format!("/{root}/{version}/{plural}"),
        }
    }
}

impl Manifests {
    /// Returns all resources that can be listed, each in its preferred version first.
    pub(crate) fn resources(&self) -> impl Iterator<Item = ApiResource> {
        let built_in = Resource::builtin().iter().filter(|resource| resource.has_verb("watch"));
        built_in.map(|resource| ApiResource::built_in(resource)).chain(self.custom.iter().cloned())
    }

    /// Returns the resource that `kubectl` takes for a word: `deployments`, `Deployment`, `deploy`, `deployments.apps`.
    pub fn resource(&self, word: &str) -> Option<ApiResource> {
        let word = word.to_lowercase();
        let (name, group) = word.split_once('.').unwrap_or((&word, ""));
        self.resources().find(|it| {
            let has_name = it.plural == name || it.kind.eq_ignore_ascii_case(name);
            (has_name || it.short_names.iter().any(|short| short == name))
                && it.api_version.starts_with(group)
        })
    }

    /// Returns the resource of an object.
    pub fn resource_of(&self, object: &Value) -> Option<ApiResource> {
        let (version, kind) = (text(object, "/apiVersion"), text(object, "/kind"));
        let mut built_in =
            Resource::builtin().iter().filter(|it| it.kind == kind && it.has_verb("watch"));
        let custom =
            || self.custom.iter().find(|it| it.api_version == version && it.kind == kind).cloned();
        built_in
            .find(|it| it.api_version() == version)
            .map(|it| ApiResource::built_in(it))
            .or_else(custom)
    }
}
