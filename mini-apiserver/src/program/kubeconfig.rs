//! Adds this program's entries to a kubeconfig that may belong to other clusters too.
//!
//! As in kind, an entry replaces the one with its name, and its context becomes the current one.
//! Every other value stays, and so does the namespace of that context. A file that cannot be written back with all its values is refused.

use apimachinery::yaml;
use serde_json::Value;

/// The lists of named entries.
const LISTS: [&str; 3] = ["clusters", "users", "contexts"];

/// Returns the kubeconfig `old` with the entries of `own`. JSON stays JSON, and YAML stays YAML.
pub fn merge(old: &[u8], own: &str) -> Result<String, String> {
    if old.trim_ascii().is_empty() {
        return Ok(own.to_owned());
    }
    let own: Value = serde_json::from_str(own).expect("this program writes JSON");
    let mut config = parse(old)?;
    for list in LISTS {
        let mut entries = match config[list].take() {
            Value::Null => Vec::new(),
            Value::Array(entries) => entries,
            _ => return Err(format!("`{list}` is not a list")),
        };
        let mut entry = own[list][0].clone();
        match entries.iter_mut().find(|other| other["name"] == entry["name"]) {
            Some(previous) => {
                if let Some(namespace) =
                    previous.pointer("/context/namespace").filter(|_| list == "contexts")
                {
                    entry["context"]["namespace"] = namespace.clone();
                }
                *previous = entry;
            }
            None => entries.push(entry),
        }
        config[list] = entries.into();
    }
    config["current-context"] = own["current-context"].clone();
    let is_json = old.trim_ascii().starts_with(b"{");
    Ok(if is_json { format!("{config:#}\n") } else { yaml::write(&config) })
}

fn parse(bytes: &[u8]) -> Result<Value, String> {
    let mut repeated_keys = Vec::new();
    let config = yaml::parse(bytes, &mut repeated_keys)?;
    if let Some(repeated) = repeated_keys.pop() {
        return Err(repeated);
    }
    // kubectl needs no `kind`. A file without any key of a kubeconfig is something else.
    let has_entries = LISTS.iter().any(|list| config.get(list).is_some());
    if config.get("kind").map_or(!has_entries, |kind| kind != "Config") {
        return Err("it has no `kind: Config`".to_owned());
    }
    if has_second_document(bytes) {
        return Err("it has more than one YAML document".to_owned());
    }
    Ok(config)
}

/// Whether content follows a marker that ends the first document, which is all that the parser reads.
fn has_second_document(bytes: &[u8]) -> bool {
    // The markers are ASCII, so this also finds them in UTF-16 and after a byte order mark.
    let ascii = bytes.iter().filter(|byte| byte.is_ascii() && **byte != 0);
    let text = String::from_iter(ascii.map(|byte| char::from(*byte)));
    let is_marker = |line: &&str| line.starts_with("---") || line.starts_with("...");
    let is_empty = |line: &&str| matches!(line.trim().chars().next(), None | Some('#' | '%'));
    let lines = text.lines().filter(|line| !is_empty(line));
    // The first line can be the marker that begins the first document.
    let mut rest = lines.skip(1).skip_while(|line| !is_marker(line));
    rest.any(|line| !matches!(line.trim_end(), "---" | "..."))
}
