//! Matches rules with requests, and with other rules (component-helpers auth/rbac/validation).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::attributes::Attributes;
use super::resolve::items;

/// The number of single permissions into which the rules of a role are split. Four lists of a
/// thousand items describe 10¹² of them.
pub(crate) const PERMISSIONS_MAX: usize = 100_000;

/// One verb on one resource or path.
#[derive(Clone, Copy)]
enum Permission<'a> {
    Resource { verb: &'a str, group: &'a str, resource: &'a str, name: Option<&'a str> },
    Path { verb: &'a str, path: &'a str },
}

fn texts<'a>(rule: &'a Value, list: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    items(&rule[list]).iter().filter_map(Value::as_str)
}

/// Whether a rule allows an action.
pub fn allows(rule: &Value, action: &Attributes) -> bool {
    let (verb, group) = (action.verb.as_str(), action.group.as_str());
    if action.resource.is_empty() {
        return covers(rule, Permission::Path { verb, path: &action.path });
    }
    let (resource, name) = (&action.resource_path(), Some(action.name.as_str()));
    covers(rule, Permission::Resource { verb, group, resource, name })
}

fn covers(rule: &Value, permission: Permission<'_>) -> bool {
    let has = |list, wanted: &str| texts(rule, list).any(|item| item == "*" || item == wanted);
    match permission {
        Permission::Path { verb, path } => {
            let matches = |pattern: &str| {
                pattern == path
                    || pattern.ends_with('*') && path.starts_with(pattern.trim_end_matches('*'))
            };
            has("verbs", verb) && texts(rule, "nonResourceURLs").any(matches)
        }
        Permission::Resource { verb, group, resource, name } => {
            let subresource = resource.split_once('/').map(|(_, subresource)| subresource);
            let matches = |pattern: &str| {
                pattern == "*"
                    || pattern == resource
                    || subresource.is_some() && pattern.strip_prefix("*/") == subresource
            };
            has("verbs", verb)
                && has("apiGroups", group)
                && texts(rule, "resources").any(matches)
                && (items(&rule["resourceNames"]).is_empty()
                    || texts(rule, "resourceNames").any(|known| Some(known) == name))
        }
    }
}

fn split(rule: &Value) -> impl Iterator<Item = Permission<'_>> {
    let any_name = items(&rule["resourceNames"]).is_empty().then_some(None);
    let has_resources = texts(rule, "resources").next().is_some();
    texts(rule, "verbs").flat_map(move |verb| {
        // Without this, long lists would be multiplied although the product is empty.
        let groups = texts(rule, "apiGroups").take_while(move |_| has_resources);
        let resources = groups.flat_map(move |group| {
            texts(rule, "resources").flat_map(move |resource| {
                let names = texts(rule, "resourceNames").map(Some).chain(any_name);
                names.map(move |name| Permission::Resource { verb, group, resource, name })
            })
        });
        let paths = texts(rule, "nonResourceURLs");
        resources.chain(paths.map(move |path| Permission::Path { verb, path }))
    })
}

/// Splits a rule into rules with one verb and one group, resource and name, or one path. It returns
/// at most 100,000.
pub fn permissions(rule: &Value) -> Vec<Value> {
    let to_rule = |permission| match permission {
        Permission::Path { verb, path } => json!({ "verbs": [verb], "nonResourceURLs": [path] }),
        Permission::Resource { verb, group, resource, name } => {
            let mut rule =
                json!({ "verbs": [verb], "apiGroups": [group], "resources": [resource] });
            if let Some(name) = name {
                rule["resourceNames"] = json!([name]);
            }
            rule
        }
    };
    split(rule).take(PERMISSIONS_MAX).map(to_rule).collect()
}

/// Describes the permissions in `wanted` that `held` lacks, as Kubernetes prints them. Returns `None`
/// if `wanted` has more than [`PERMISSIONS_MAX`].
pub(crate) fn missing(held: &[&Value], wanted: &[Value]) -> Option<BTreeSet<String>> {
    let mut lines = BTreeSet::new();
    let mut verbs: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (count, permission) in wanted.iter().flat_map(split).enumerate() {
        if count == PERMISSIONS_MAX {
            return None;
        }
        if held.iter().any(|rule| covers(rule, permission)) {
            continue;
        }
        match permission {
            Permission::Path { verb, path } => {
                lines.insert(format!("{{NonResourceURLs:[{path:?}], Verbs:[{verb:?}]}}"));
            }
            Permission::Resource { verb, group, resource, name } => {
                verbs.entry((group, resource, name)).or_default().push(verb);
            }
        }
    }
    lines.extend(verbs.into_iter().map(|((group, resource, name), verbs)| {
        let names = name.map_or_default(|name| format!("ResourceNames:[{name:?}], "));
        let verbs = quote(verbs);
        format!("{{APIGroups:[{group:?}], Resources:[{resource:?}], {names}Verbs:{verbs}}}")
    }));
    Some(lines)
}

/// Formats a list as Go's `%q` does.
pub(crate) fn quote(texts: impl IntoIterator<Item: AsRef<str>>) -> String {
    let texts: Vec<String> = texts.into_iter().map(|it| format!("{:?}", it.as_ref())).collect();
    format!("[{}]", texts.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(resource: &str, names: &[&str]) -> Value {
        json!({ "verbs": ["get"], "apiGroups": [""], "resources": [resource], "resourceNames": names })
    }

    #[test]
    fn rule_covers_only_what_it_names() {
        for (held, wanted, is_covered) in [
            (rule("*", &[]), rule("pods/log", &["a"]), true),
            (rule("*/log", &[]), rule("pods/log", &[]), true),
            (rule("*/log", &[]), rule("pods", &[]), false),
            (rule("pods/*", &[]), rule("pods/log", &[]), false),
            (rule("pods", &[]), rule("pods/log", &[]), false),
            (rule("pods", &[]), rule("*", &[]), false),
            (rule("pods", &["a", "b"]), rule("pods", &["b"]), true),
            (rule("pods", &[""]), rule("pods", &[]), false),
            (rule("pods", &["*"]), rule("pods", &["a"]), false),
        ] {
            let lines = missing(&[&held], std::slice::from_ref(&wanted)).expect("few");
            assert_eq!(lines.is_empty(), is_covered, "{held} {wanted}");
        }
    }

    #[test]
    fn huge_product_of_lists_is_not_enumerated() {
        let many: Vec<String> = (0..20_000).map(|number| number.to_string()).collect();
        let huge = json!({ "verbs": many, "apiGroups": many, "resources": many });
        assert_eq!(missing(&[], &[huge]), None);
        assert_eq!(permissions(&json!({ "verbs": many, "apiGroups": many })), [Value::Null; 0]);
    }
}
