//! What counts of an answer: its status, and the refused fields or the whole object.

use std::fmt;

use serde_json::Value;
use sha2::{Digest, Sha256};

use super::Answer;

/// An answer in a few letters.
#[derive(Debug)]
pub struct Verdict {
    status: u16,
    /// Of each refused field in order, or of the accepted object.
    hashes: Vec<String>,
}

/// Returns four hexadecimal digits, so one difference in 65,536 goes unseen.
pub fn hash(text: &str) -> String {
    let digest = Sha256::digest(text);
    format!("{:02x}{:02x}", digest[0], digest[1])
}

fn fields(body: &Value) -> impl Iterator<Item = &str> {
    let causes = body["details"]["causes"].as_array().into_iter().flatten();
    causes.map(|cause| cause["field"].as_str().unwrap_or_default())
}

impl Verdict {
    pub fn of((status, body): &Answer) -> Self {
        let mut hashes: Vec<String> = match status {
            ..300 => vec![hash(&comparable(body).to_string())],
            422 => fields(body).map(hash).collect(),
            _ => Vec::new(),
        };
        hashes.dedup();
        Verdict { status: *status, hashes }
    }

    pub fn is_accepted(&self) -> bool {
        self.status < 300
    }

    /// Reads what [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Self {
        let mut parts = text.split(',');
        let status = parts.next().and_then(|status| status.parse().ok()).expect("a status");
        Verdict { status, hashes: parts.map(str::to_string).collect() }
    }

    /// Whether another verdict has this status, and this object or first one of these fields.
    /// Kubernetes often lists consequences of a fault too, in the random order of Go's maps.
    pub fn agrees_with(&self, other: &Verdict) -> bool {
        self.status == other.status
            && other.hashes.first().map_or(self.hashes.is_empty(), |it| self.hashes.contains(it))
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.status)?;
        self.hashes.iter().try_for_each(|hash| write!(f, ",{hash}"))
    }
}

/// Returns an object without what each server chooses: uid, version, owners of fields, the present
/// time, and allocated addresses and ports.
fn comparable(object: &Value) -> Value {
    fn mask(value: &mut Value, uid: &str) {
        match value {
            Value::String(text) if text == uid => *value = "<uid>".into(),
            // The times in the examples are older than Kubernetes 1.34.
            Value::String(text)
                if text.len() >= 20 && text.ends_with('Z') && **text > *"2025" && **text < *"3" =>
            {
                *value = "<now>".into();
            }
            Value::Array(items) => items.iter_mut().for_each(|item| mask(item, uid)),
            Value::Object(fields) => fields.values_mut().for_each(|field| mask(field, uid)),
            _ => {}
        }
    }
    let mut object = object.clone();
    let uid = object["metadata"]["uid"].as_str().unwrap_or("<uid>").to_string();
    mask(&mut object, &uid);
    if let Some(meta) = object["metadata"].as_object_mut() {
        meta.remove("resourceVersion");
        meta.remove("managedFields");
        let is_random = meta.get("name").and_then(Value::as_str).is_some_and(|it| it.len() == 36);
        if meta.contains_key("generateName") || is_random {
            meta.remove("name");
        }
    }
    let chosen = ["/spec/clusterIP", "/spec/clusterIPs/0", "/spec/healthCheckNodePort"];
    let ports = (0..4).map(|index| format!("/spec/ports/{index}/nodePort"));
    for path in chosen.map(str::to_string).into_iter().chain(ports) {
        if let Some(value) = object.pointer_mut(&path).filter(|value| **value != "None") {
            *value = "<allocated>".into();
        }
    }
    // Controllers within kube-apiserver write the status of these.
    if object["kind"] == "APIService" || object["kind"] == "FlowSchema" {
        object["status"] = Value::Null;
    }
    // The requester of a certificate has another name on each server.
    if object["kind"] == "CertificateSigningRequest" {
        for field in ["username", "uid", "groups", "extra"] {
            object["spec"][field] = Value::Null;
        }
    }
    object
}

pub fn describe((status, body): &Answer) -> String {
    let text = match status {
        ..300 => comparable(body).to_string(),
        422 => format!(
            "{:?} {}",
            Vec::from_iter(fields(body)),
            body["details"]["causes"][0]["message"]
        ),
        _ => body["message"].to_string(),
    };
    format!("{status} {}", text.chars().take(300).collect::<String>())
}

/// Describes how two answers differ.
pub fn contrast(theirs: &Answer, ours: &Answer) -> String {
    fn walk(path: &str, theirs: &Value, ours: &Value, lines: &mut Vec<String>) {
        match (theirs, ours) {
            _ if theirs == ours => {}
            (Value::Object(a), Value::Object(b)) => {
                for key in a.keys().chain(b.keys().filter(|key| !a.contains_key(*key))) {
                    let [theirs, ours] =
                        [a, b].map(|it| it.get(key).cloned().unwrap_or("<absent>".into()));
                    walk(&format!("{path}.{key}"), &theirs, &ours, lines);
                }
            }
            (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
                a.iter().zip(b).for_each(|(a, b)| walk(&format!("{path}[]"), a, b, lines));
            }
            _ => lines.push(format!("    {path}: Kubernetes has {theirs}, here {ours}")),
        }
    }
    if theirs.0 >= 300 || ours.0 >= 300 {
        let short =
            |answer: &Answer| if answer.0 < 300 { answer.0.to_string() } else { describe(answer) };
        return format!("    Kubernetes: {}\n    here: {}", short(theirs), short(ours));
    }
    let mut lines = Vec::new();
    walk("", &comparable(&theirs.1), &comparable(&ours.1), &mut lines);
    lines.join("\n")
}
