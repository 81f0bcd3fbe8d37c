//! Renames services wherever a file names them. `read::service_keys` says where that is.

use toml::{Table, Value};

use super::Editor;
use crate::Target;
use crate::manifests::Manifests;
use crate::platform::names;
use crate::read::service_keys::{FILE, Holds};

impl Editor {
    /// Replaces each service name. A service without a new name loses its table and its place in lists.
    /// `manifests` are those that the old names refer to. Expressions of rules and levels of factors stay as they are.
    pub fn rename_services(
        &mut self,
        manifests: &Manifests,
        new_name: &dyn Fn(&str) -> Option<String>,
    ) {
        if let Some(Value::Array(services)) = self.table.get_mut("service") {
            services.retain(|service| service["name"].as_str().and_then(new_name).is_some());
        }
        Renaming { manifests, new_name }.table(&mut self.table, Holds::Table(FILE));
    }
}

struct Renaming<'r> {
    manifests: &'r Manifests,
    new_name: &'r dyn Fn(&str) -> Option<String>,
}

impl Renaming<'_> {
    fn table(&self, table: &mut Table, holds: Holds) {
        for (key, value) in table {
            if let Some(inner) = holds.at(key) {
                self.value(value, inner);
            }
        }
    }

    fn value(&self, value: &mut Value, holds: Holds) {
        match (value, holds) {
            (Value::Table(table), _) => self.table(table, holds),
            (Value::Array(items), _) => {
                items.retain(|item| {
                    item.as_str().is_none_or(|name| (self.new_name)(name).is_some())
                });
                items.iter_mut().for_each(|item| self.value(item, holds));
            }
            (Value::String(text), Holds::Names) => {
                let all = names(text).unwrap_or_default();
                let renamed = Vec::from_iter(all.iter().filter_map(|name| (self.new_name)(name)));
                if !renamed.is_empty() && renamed != all {
                    *text = renamed.join(", ");
                }
            }
            (Value::String(text), Holds::Target) => {
                *text = Target::rename_services(text, self.new_name)
            }
            (Value::String(text), Holds::Object) => {
                *text = self.object(text).unwrap_or(text.clone())
            }
            _ => {}
        }
    }

    /// Returns the new form of `deployment/web`, if it names a workload.
    fn object(&self, text: &str) -> Option<String> {
        let (resource, name) = text.split_once('/')?;
        let kind = self.manifests.resource(resource)?.kind;
        self.manifests.workload(name).filter(|workload| workload.kind == kind)?;
        Some(format!("{resource}/{}", (self.new_name)(name)?))
    }
}
