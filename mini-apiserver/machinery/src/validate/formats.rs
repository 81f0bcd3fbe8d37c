//! The formats of names, labels and keys, with the messages of Kubernetes (k8s.io/apimachinery
//! pkg/util/validation and pkg/api/validate/content).

/// Returns what is wrong with a text; empty if nothing is.
pub type Check = fn(&str) -> Vec<String>;

const LABEL: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
const SUBDOMAIN: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*";

fn mismatch(what: &str, pattern: &str, examples: &[&str]) -> String {
    let examples: Vec<String> = examples.iter().map(|example| format!("'{example}', ")).collect();
    let examples = examples.join(" or ");
    format!("{what} (e.g. {examples}regex used for validation is '{pattern}')")
}

/// Whether a text is not empty, has only letters that `is_inner` accepts, and begins and ends with
/// one that `is_outer` accepts.
fn has_form(text: &str, is_outer: fn(u8) -> bool, is_inner: fn(u8) -> bool) -> bool {
    let bytes = text.as_bytes();
    bytes.first().is_some_and(|first| is_outer(*first))
        && bytes.last().is_some_and(|last| is_outer(*last))
        && bytes.iter().all(|byte| is_inner(*byte))
}

fn is_lower(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit()
}

fn is_label(text: &str) -> bool {
    has_form(text, is_lower, |byte| is_lower(byte) || byte == b'-')
}

fn is_subdomain(text: &str) -> bool {
    text.split('.').all(is_label)
}

fn is_word(text: &str) -> bool {
    has_form(
        text,
        |byte| byte.is_ascii_alphanumeric(),
        |byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.'),
    )
}

/// A DNS label (RFC 1123), for example the name of a namespace.
pub fn label(text: &str) -> Vec<String> {
    let mut faults = Vec::new();
    if text.len() > 63 {
        faults.push("must be no more than 63 characters".to_string());
    }
    if !is_label(text) {
        faults.push(match is_subdomain(text) {
            true => "must not contain dots".to_string(),
            false => mismatch(
                "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or \
                 '-', and must start and end with an alphanumeric character",
                LABEL,
                &["my-name", "123-abc"],
            ),
        });
    }
    faults
}

/// A DNS subdomain (RFC 1123): the name of most objects.
pub fn subdomain(text: &str) -> Vec<String> {
    let mut faults = Vec::new();
    if text.len() > 253 {
        faults.push("must be no more than 253 characters".to_string());
    }
    if !is_subdomain(text) {
        faults.push(mismatch(
            "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' \
             or '.', and must start and end with an alphanumeric character",
            SUBDOMAIN,
            &["example.com"],
        ));
    }
    faults
}

/// A DNS label that begins with a letter (RFC 1035): the name of a Service.
pub(crate) fn service_name(text: &str) -> Vec<String> {
    let mut faults = Vec::new();
    if text.len() > 63 {
        faults.push("must be no more than 63 characters".to_string());
    }
    if !is_label(text) || text.starts_with(|first: char| first.is_ascii_digit()) {
        faults.push(mismatch(
            "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with \
             an alphabetic character, and end with an alphanumeric character",
            "[a-z]([-a-z0-9]*[a-z0-9])?",
            &["my-name", "abc-123"],
        ));
    }
    faults
}

/// A name that can stand in a path, such as that of a Role.
pub fn path_segment(text: &str) -> Vec<String> {
    if text == "." || text == ".." {
        return vec![format!("may not be '{text}'")];
    }
    let wrong = ["/", "%"].into_iter().filter(|wrong| text.contains(wrong));
    wrong.map(|wrong| format!("may not contain '{wrong}'")).collect()
}

/// The key of a label or an annotation: a name with an optional domain before it.
pub fn qualified_name(text: &str) -> Vec<String> {
    let mut faults = Vec::new();
    let parts: Vec<&str> = text.split('/').collect();
    let name = match parts[..] {
        [name] => name,
        [prefix, name] => {
            if prefix.is_empty() {
                faults.push("prefix part must be non-empty".to_string());
            } else {
                faults.extend(
                    subdomain(prefix).into_iter().map(|fault| format!("prefix part {fault}")),
                );
            }
            name
        }
        _ => {
            return vec![
                mismatch(
                    "a qualified name must consist of alphanumeric characters, '-', '_' or '.', and must \
                 start and end with an alphanumeric character",
                    "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]",
                    &["MyName", "my.name", "123-abc"],
                ) + " with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')",
            ];
        }
    };
    if name.is_empty() {
        faults.push("name part must be non-empty".to_string());
    } else if name.len() > 63 {
        faults.push("name part must be no more than 63 bytes".to_string());
    }
    if !is_word(name) {
        faults.push(mismatch(
            "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and \
             end with an alphanumeric character",
            "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]",
            &["MyName", "my.name", "123-abc"],
        ));
    }
    faults
}

/// The value of a label.
pub fn label_value(text: &str) -> Vec<String> {
    let mut faults = Vec::new();
    if text.len() > 63 {
        faults.push("must be no more than 63 bytes".to_string());
    }
    if !text.is_empty() && !is_word(text) {
        faults.push(mismatch(
            "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or \
             '.', and must start and end with an alphanumeric character",
            "(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?",
            &["MyValue", "my_value", "12345"],
        ));
    }
    faults
}

/// A key in a ConfigMap or a Secret.
pub(crate) fn config_key(text: &str) -> Vec<String> {
    let mut faults = Vec::new();
    if text.len() > 253 {
        faults.push("must be no more than 253 characters".to_string());
    }
    let is_known = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    if text.is_empty() || !text.bytes().all(is_known) {
        faults.push(mismatch(
            "a valid config key must consist of alphanumeric characters, '-', '_' or '.'",
            "[-._a-zA-Z0-9]+",
            &["key.name", "KEY_NAME", "key-name"],
        ));
    }
    match text {
        "." => faults.push("must not be '.'".to_string()),
        ".." => faults.push("must not be '..'".to_string()),
        text if text.starts_with("..") => faults.push("must not start with '..'".to_string()),
        _ => {}
    }
    faults
}

/// The name of an environment variable.
pub(crate) fn variable_name(text: &str) -> Vec<String> {
    let is_valid = text.bytes().all(|byte| (b' '..=b'~').contains(&byte) && byte != b'=');
    let fault = "a valid environment variable name must consist only of printable ASCII characters \
                 other than '='";
    if is_valid { Vec::new() } else { vec![fault.to_string()] }
}

/// The name of a container port.
pub(crate) fn port_name(text: &str) -> Vec<String> {
    let is_known = |byte: u8| is_lower(byte) || byte == b'-';
    let rules = [
        (text.len() <= 15, "must be no more than 15 characters"),
        (
            !text.is_empty() && text.bytes().all(is_known),
            "must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)",
        ),
        (
            text.bytes().any(|byte| byte.is_ascii_lowercase()),
            "must contain at least one letter (a-z)",
        ),
        (!text.contains("--"), "must not contain consecutive hyphens"),
        (!text.starts_with('-') && !text.ends_with('-'), "must not begin or end with a hyphen"),
    ];
    let broken = rules.into_iter().filter(|(holds, _)| !holds);
    broken.map(|(_, fault)| fault.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn formats_accept_and_reject_what_kubernetes_does() {
        let cases: [(Check, &[&str], &[&str]); 6] = [
            (label, &["a", "0-a"], &["", "-a", "a-", "A", "a.b", "ä"]),
            (subdomain, &["a.b", "a-1.b"], &["", "a..b", ".a", "a_b", "A"]),
            (service_name, &["a-1"], &["1a", "a.b"]),
            (qualified_name, &["a", "A_b.c", "a.b/c"], &["", "/", "a/", "/a", "a/b/c", "x y"]),
            (label_value, &["", "a_B"], &["a b", "-a"]),
            (config_key, &["a", "a.b", "_"], &["", "a/b", "..", "..a"]),
        ];
        for (index, (check, valid, invalid)) in cases.into_iter().enumerate() {
            for text in valid {
                assert_eq!(check(text), Vec::<String>::new(), "{index}: {text:?}");
            }
            for text in invalid {
                assert!(!check(text).is_empty(), "{index}: {text:?}");
            }
        }
    }

    proptest! {
        #[test]
        fn every_label_is_a_subdomain_and_a_path_segment(text in "[a-z0-9.-]{0,70}") {
            if label(&text).is_empty() {
                prop_assert_eq!(subdomain(&text), Vec::<String>::new());
                prop_assert_eq!(path_segment(&text), Vec::<String>::new());
                prop_assert_eq!(label_value(&text), Vec::<String>::new());
            }
        }
    }
}
