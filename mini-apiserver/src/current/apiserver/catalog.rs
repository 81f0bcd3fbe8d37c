//! The resources that are served: the built-in ones and those of CustomResourceDefinitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use apimachinery::Resource;
use apimachinery::custom::{self, names};
use serde_json::Value;

use super::documents::Documents;

/// All served resources, in the order of discovery.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    resources: Vec<Arc<Resource>>,
    documents: Documents,
    definitions: BTreeMap<String, Arc<Definition>>,
}

/// The resources of a definition.
#[derive(Clone, Debug)]
struct Definition {
    /// The fields that decide what is served.
    state: [Value; 4],
    resources: Vec<Arc<Resource>>,
}

impl Catalog {
    /// Returns the built-in resources and `custom` ones.
    pub fn new(custom: impl IntoIterator<Item = Arc<Resource>>) -> Self {
        let builtin = Resource::builtin().iter().cloned();
        Catalog { resources: builtin.chain(custom).collect(), ..Catalog::default() }
    }

    /// Returns the catalog with the resources of these CustomResourceDefinitions, or `None` if it does
    /// not change.
    pub fn with_definitions<'a>(
        &self,
        definitions: impl IntoIterator<Item = &'a Value>,
    ) -> Option<Self> {
        let is_established = |definition: &&Value| names::is_true(definition, "Established");
        let established = definitions.into_iter().filter(is_established).map(|definition| {
            let metadata = &definition["metadata"];
            let name = metadata["name"].as_str().unwrap_or_default();
            let is_terminating = names::is_true(definition, "Terminating").into();
            let state = [
                &metadata["uid"],
                &metadata["generation"],
                &definition["status"]["acceptedNames"],
                &is_terminating,
            ];
            let definition = match self.definitions.get(name) {
                Some(known) if known.state.each_ref() == state => known.clone(),
                _ => Arc::new(Definition {
                    state: state.map(Value::clone),
                    resources: custom::resources(definition).into_iter().map(Arc::new).collect(),
                }),
            };
            (name.to_string(), definition)
        });
        let definitions: BTreeMap<String, Arc<Definition>> = established.collect();
        if definitions.values().map(Arc::as_ptr).eq(self.definitions.values().map(Arc::as_ptr)) {
            return None;
        }
        let custom = definitions.values().flat_map(|definition| &definition.resources);
        let mut custom: Vec<Arc<Resource>> = custom.cloned().collect();
        custom.sort_by_cached_key(|resource| {
            (resource.group.clone(), custom::version_order(&resource.version))
        });
        Some(Catalog { definitions, ..Catalog::new(custom) })
    }

    /// Returns all resources.
    pub fn resources(&self) -> &[Arc<Resource>] {
        &self.resources
    }

    /// Returns the OpenAPI documents of the resources.
    pub fn documents(&self) -> &Documents {
        &self.documents
    }

    /// Returns the resource with this name in a URL.
    pub fn find(&self, group: &str, version: &str, plural: &str) -> Option<&Arc<Resource>> {
        self.resources.iter().find(|resource| {
            resource.plural == plural && resource.version == version && resource.group == group
        })
    }

    /// Whether any resource belongs to the group, or to one version of it.
    pub fn has_group(&self, group: &str, version: Option<&str>) -> bool {
        self.resources.iter().any(|resource| {
            resource.group == group && version.is_none_or(|version| resource.version == version)
        })
    }
}
