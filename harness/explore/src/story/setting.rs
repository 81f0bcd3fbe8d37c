//! Names the scenario key or the manifest field that a factor sets.

use harness_scenario::lists::distinct;

/// A longer value is left out, and the factor's name stands for it.
const VALUE_MAX: usize = 60;

/// A text that has a factor in braces.
struct Use<'t> {
    /// `None` for an item of a list.
    key: Option<&'t str>,
    text: &'t str,
    /// What its table describes.
    owner: &'t str,
}

/// Describes what a factor sets at a level: `api-grace = none for dns`. Returns `None` unless one key and one value
/// describe all of its uses, because a part of them need not have the same effect.
pub(super) fn describe(source: &str, factor: &str, level: &str) -> Option<String> {
    let (braces, file) = (format!("{{{factor}}}"), source.parse().ok()?);
    let (mut settings, mut owners) = (Vec::new(), Vec::new());
    for Use { key, text, owner } in uses(&file, &braces, "") {
        let key = key?;
        if ["manifests", "manifest", "patch"].contains(&key) && text.contains(':') {
            for document in text.split("\n---").filter(|it| it.contains(&braces)) {
                let is_single = document.matches(&braces).count() == 1;
                settings.push(field(document, &braces).filter(|_| is_single)?);
                owners.push(object_name(document).filter(|_| key != "patch").unwrap_or(owner));
            }
        } else {
            settings.push((key, text));
            owners.push(owner);
        }
    }
    let [(key, value)] = distinct(settings)[..] else { return None };
    let owner = match distinct(owners)[..] {
        [""] => String::new(),
        [one] => format!(" for {one}"),
        [one, other] if !one.is_empty() && !other.is_empty() => format!(" for {one} and {other}"),
        _ => return None,
    };
    let value = value.replace(&braces, level);
    (value.len() <= VALUE_MAX && !value.contains('\n')).then(|| format!("{key} = {value}{owner}"))
}

fn uses<'t>(table: &'t toml::Table, braces: &str, owner: &'t str) -> Vec<Use<'t>> {
    let text = |key: &str| table.get(key)?.as_str();
    let owner = match ["service", "name", "object", "action"].into_iter().find_map(text) {
        Some("configure-control-plane") => "the control plane",
        named => named.unwrap_or(owner),
    };
    let mut found = Vec::new();
    for (key, value) in table.iter().filter(|(key, _)| !["doc", "summary"].contains(&key.as_str()))
    {
        let inner = match key.as_str() {
            "control-plane" => "the control plane",
            "users" => "the users",
            "nodes" => "the workers",
            _ => owner,
        };
        for item in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            match item {
                toml::Value::String(text) if text.contains(braces) => {
                    found.push(Use { key: value.is_str().then_some(key), text, owner });
                }
                toml::Value::Table(table) => found.extend(uses(table, braces, inner)),
                _ => {}
            }
        }
    }
    found
}

/// Returns the YAML key whose scalar has `braces`, and that scalar. With its placeholders the
/// document is not valid YAML yet.
fn field<'t>(document: &'t str, braces: &str) -> Option<(&'t str, &'t str)> {
    let line = document.lines().find(|it| it.contains(braces) && !it.trim().starts_with('#'))?;
    let (before, after) = line.split_once(braces)?;
    let (key, prefix) = before.rsplit_once(": ").filter(|it| !it.1.contains(['[', ',', '{']))?;
    let rest = after.find([',', '}', ']', '#']).filter(|n| !after[..*n].contains('{'));
    let value =
        &line[before.len() - prefix.len()..line.len() - rest.map_or(0, |n| after.len() - n)];
    Some((unquote(key.rsplit([' ', '{', ',']).next()?), unquote(value)))
}

fn object_name(document: &str) -> Option<&str> {
    let metadata = document.split_once("metadata:")?.1;
    let (at, key) =
        metadata.match_indices("name:").find(|it| metadata[..it.0].ends_with([' ', '{']))?;
    metadata[at + key.len()..].split([',', '}', '\n']).next().map(unquote)
}

fn unquote(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}

#[cfg(test)]
mod tests {
    use super::describe;

    #[test]
    fn factor_in_a_manifest_is_named_by_its_field_and_object() {
        for (source, expected) in [
            (
                "manifests = '''\nmetadata: {name: a}\n---\nmetadata:\n  labels:\n    x.io/name: b\n  name: web\nspec:\n  replicas: {n}\n'''",
                Some("replicas = 3 for web"),
            ),
            (
                "step = [{ manifest = '{metadata: {name: db}, spec: {image: \"db:{n}\", a: b}}' }]",
                Some("image = db:3 for db"),
            ),
            (
                "step = [{ object = 'deployment/web', patch = 'limits: {memory: {n}Mi}' }]",
                Some("memory = 3Mi for deployment/web"),
            ),
            ("service = [{ name = 'dns', api-grace = '{n}s' }]", Some("api-grace = 3s for dns")),
            (
                "service = [{ name = 'a', delay = '{n}s' }, { name = 'b', delay = '{n}s' }]",
                Some("delay = 3s for a and b"),
            ),
            ("service = [{ name = 'a', delay = '{n}s', retries = '{n}' }]", None),
            ("service = [{ name = 'a', retries = '{n}', calls = ['db-{n}'] }]", None),
            ("manifests = '''\nspec:\n  replicas: {n}\n  minReadySeconds: {n}\n'''", None),
            ("manifests = '''\nargs:\n  - --workers={n}\n'''", None),
            ("file = [{ text = \"import time\\ntime.sleep({n})\" }]", None),
        ] {
            assert_eq!(describe(source, "n", "3").as_deref(), expected, "{source}");
        }
    }
}
