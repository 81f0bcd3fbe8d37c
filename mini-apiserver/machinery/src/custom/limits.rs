//! The limits of definitions. Kubernetes has none of them: they bound what the server keeps for a
//! definition, and the work that it repeats for each value of an object.

use serde_json::Value;

use super::pattern::{self, Patterns};
use crate::bounds::text_bytes;
use crate::nesting::DEPTH_MAX;
use crate::{Cause, items, text_of};

/// The number of versions.
const VERSIONS_MAX: usize = 256;
/// The number of rules in all versions.
const RULES_MAX: usize = 10_000;
/// The length of all rules and their message expressions, in bytes.
const RULE_BYTES_MAX: usize = 512 << 10;
/// The number of printer columns of a version. Each of them can visit a whole object.
pub const COLUMNS_MAX: usize = 100;
/// The size of the compiled regular expressions of all versions. Equal ones count once per version.
const PATTERN_BYTES_MAX: usize = 128 << 20;
/// The length of the names on the path to a field, in bytes.
const PATH_BYTES_MAX: usize = 2048;
/// The length of the names and the defaults of a list's keys, in bytes.
const KEY_BYTES_MAX: usize = 1024;

/// Returns the first limit that the specification of a definition exceeds. If it replaces `old`, it may
/// have as many columns and as long rules as that has.
pub fn check(spec: &Value, old: &Value) -> Option<Cause> {
    let columns = |version: &Value| items(&version["additionalPrinterColumns"]).count();
    let columns_max = items(&old["versions"]).map(columns).fold(COLUMNS_MAX, usize::max);
    if rule_bytes(spec) > RULE_BYTES_MAX.max(rule_bytes(old)) {
        let why =
            format!("the validation rules must have at most {} KiB of text", RULE_BYTES_MAX >> 10);
        return Some(Cause::forbidden("spec.versions", &why));
    }
    if items(&spec["versions"]).count() > VERSIONS_MAX {
        let why = format!("must have at most {VERSIONS_MAX} versions");
        return Some(Cause::forbidden("spec.versions", &why));
    }
    let mut usage = Usage::default();
    items(&spec["versions"]).enumerate().find_map(|(index, version)| {
        let fault =
            |part, why: String| Cause::forbidden(format!("spec.versions[{index}].{part}"), &why);
        let paths = version["subresources"]["scale"].as_object().into_iter().flatten();
        let mut paths = paths.filter_map(|(_, path)| path.as_str());
        if paths.any(|path| path.matches('.').count() > DEPTH_MAX) {
            let why = format!("a path must have at most {DEPTH_MAX} fields");
            return Some(fault("subresources.scale", why));
        }
        if columns(version) > columns_max {
            let why = format!("must have at most {COLUMNS_MAX} columns");
            return Some(fault("additionalPrinterColumns", why));
        }
        usage.patterns = Patterns::default();
        let why = usage.add(&version["schema"]["openAPIV3Schema"], 0).err()?;
        Some(fault("schema.openAPIV3Schema", why))
    })
}

/// Returns the length of the rules in a value.
fn rule_bytes(value: &Value) -> usize {
    let length = |rule| text_of(rule, "rule").len() + text_of(rule, "messageExpression").len();
    let own: usize = items(&value["x-kubernetes-validations"]).map(length).sum();
    let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
    own + fields.chain(items(value)).map(rule_bytes).sum::<usize>()
}

#[derive(Default)]
struct Usage {
    rules: usize,
    pattern_bytes: usize,
    patterns: Patterns,
}

impl Usage {
    /// Adds a schema and all schemas in it. `path_bytes` is the length of its path.
    fn add(&mut self, schema: &Value, path_bytes: usize) -> Result<(), String> {
        if path_bytes > PATH_BYTES_MAX {
            return Err(format!("the path of a field must have at most {PATH_BYTES_MAX} bytes"));
        }
        self.rules += items(&schema["x-kubernetes-validations"]).count();
        if self.rules > RULES_MAX {
            return Err(format!("a definition must have at most {RULES_MAX} validation rules"));
        }
        if let Some(text) = schema["pattern"].as_str() {
            self.add_pattern(text)?;
        }
        let keys = items(&schema["x-kubernetes-list-map-keys"]).filter_map(Value::as_str);
        keys.into_iter().try_fold(0, |bytes, key| {
            let bytes =
                bytes + key.len() + text_bytes(&schema["items"]["properties"][key]["default"]);
            (bytes <= KEY_BYTES_MAX).then_some(bytes).ok_or_else(|| {
                format!(
                    "the keys of a list and their defaults must have at most {KEY_BYTES_MAX} bytes"
                )
            })
        })?;
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            self.add(property, path_bytes + 1 + name.len())?;
        }
        let single = ["items", "additionalProperties", "not"].map(|name| &schema[name]);
        let alternatives = ["allOf", "anyOf", "oneOf"].map(|name| items(&schema[name]));
        let below = single.into_iter().chain(alternatives.into_iter().flatten());
        below.filter(|below| below.is_object()).try_for_each(|below| self.add(below, path_bytes))
    }

    fn add_pattern(&mut self, text: &str) -> Result<(), String> {
        pattern::check_length(text)?;
        let before = self.patterns.bytes();
        // An invalid expression gets a cause of its own.
        self.patterns.compile(text).ok();
        self.pattern_bytes += self.patterns.bytes() - before;
        if self.pattern_bytes > PATTERN_BYTES_MAX {
            return Err(format!(
                "the regular expressions of a definition must compile to at most {} MiB",
                PATTERN_BYTES_MAX >> 20
            ));
        }
        Ok(())
    }
}
