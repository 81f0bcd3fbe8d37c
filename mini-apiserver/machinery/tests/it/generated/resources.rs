//! Writes `resources.txt` from discovery documents (`APIResourceList`).

use std::collections::BTreeMap;

use apimachinery::items;
use serde_json::Value;

const ALL_VERBS: &str = "create,delete,deletecollection,get,list,patch,update,watch";
/// The words that discovery does not have: they come from the registry of Kubernetes.
const KEPT: [&str; 5] = ["key=", "fields=", "writes=", "deprecated=", "storage="];

fn text<'a>(object: &'a Value, name: &str) -> &'a str {
    object[name].as_str().unwrap_or_default()
}

/// Returns the names that `types.txt` has for the kinds of all resources.
pub fn kinds(lists: &[Value]) -> Vec<String> {
    let mut kinds = Vec::new();
    for list in lists {
        let full = text(list, "groupVersion");
        let (group, version) = full.split_once('/').unwrap_or(("core", full));
        let package = group.split('.').next().unwrap_or_default();
        let resources = items(&list["resources"]).filter(|it| !text(it, "name").contains('/'));
        kinds.extend(resources.map(|it| format!("{package}.{version}.{}", text(it, "kind"))));
    }
    kinds
}

/// Returns the table. Versions keep their order in `old`, and resources the words of [`KEPT`].
pub fn table(lists: &[Value], old: &str) -> String {
    let (mut order, mut kept) = (Vec::new(), BTreeMap::new());
    for line in old.lines().filter(|line| !line.starts_with('#') && !line.starts_with("    ")) {
        let mut words = line.split_whitespace();
        match (words.next(), order.last()) {
            (Some(plural), Some(version)) if line.starts_with(' ') => {
                let words = words.filter(|word| KEPT.iter().any(|start| word.starts_with(start)));
                kept.insert((*version, plural), words.map(str::to_string).collect::<Vec<_>>());
            }
            _ => order.push(line),
        }
    }
    let mut lists: Vec<&Value> = lists.iter().collect();
    let place = |version| order.iter().position(|known| *known == version).unwrap_or(usize::MAX);
    lists.sort_by_key(|list| (place(text(list, "groupVersion")), text(list, "groupVersion")));
    lists.dedup_by_key(|list| text(list, "groupVersion"));
    let mut table = String::new();
    for list in lists {
        let version = text(list, "groupVersion");
        table += &format!("{version}\n");
        let mut resources: Vec<&Value> = items(&list["resources"]).collect();
        resources.sort_by_key(|resource| text(resource, "name"));
        for resource in resources {
            let mut words = vec![describe(resource)];
            for (word, name) in
                [("verbs", "verbs"), ("short", "shortNames"), ("categories", "categories")]
            {
                let values: Vec<&str> = items(&resource[name]).filter_map(Value::as_str).collect();
                if !values.is_empty() {
                    words.push(format!("{word}={}", values.join(",").replace(ALL_VERBS, "all")));
                }
            }
            words.extend(kept.remove(&(version, text(resource, "name"))).into_iter().flatten());
            table += &(words.join(" ") + "\n");
        }
    }
    table
}

/// Returns the beginning of the line of a resource or a subresource.
fn describe(resource: &Value) -> String {
    let (name, kind) = (text(resource, "name"), text(resource, "kind"));
    match (name.split_once('/'), text(resource, "group")) {
        (Some((_, name)), "") => format!("    {name} {kind}"),
        (Some((_, name)), group) => {
            format!("    {name} {group}/{}/{kind}", text(resource, "version"))
        }
        (None, _) => {
            let scope = if resource["namespaced"] == true { "namespaced" } else { "cluster" };
            format!("  {name} {} {kind} {scope}", text(resource, "singularName"))
        }
    }
}
