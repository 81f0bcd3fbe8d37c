//! The formats of texts that `data/rules` can name, except addresses.

use super::formats::{self, Check, qualified_name, subdomain};
use crate::cron::Schedule;

pub const FORMATS: &[(&str, Check)] = &[
    ("config_key", formats::config_key),
    ("device_attribute", device_attribute),
    ("domain_path", domain_path),
    ("driver_name", driver_name),
    ("finalizer", finalizer),
    ("label", formats::label),
    ("label_value", formats::label_value),
    ("local_path", local_path),
    ("lower_qualified_name", |text| qualified_name(&text.to_lowercase())),
    ("name_prefix", |text| subdomain(&with_letter(text))),
    ("no_backsteps", no_backsteps),
    ("path_segment", formats::path_segment),
    ("pool_name", |text| {
        text.split('/').map(subdomain).find(|it| !it.is_empty()).unwrap_or_default()
    }),
    ("port_name", formats::port_name),
    ("qualified_name", qualified_name),
    ("relative_path", relative_path),
    ("schedule", |text| Schedule::parse(text).err().into_iter().collect()),
    ("service_name", formats::service_name),
    ("signer_name", signer_name),
    ("subdomain", subdomain),
    ("time_zone", time_zone),
    ("variable_name", formats::variable_name),
    ("version", |text| {
        let why = "must be a string compatible with semver.org spec 2.0.0";
        unless(semver::Version::parse(text).is_ok(), why)
    }),
];

/// Returns one fault unless a text is valid.
pub fn unless(is_valid: bool, why: &str) -> Vec<String> {
    if is_valid { Vec::new() } else { vec![why.to_string()] }
}

/// Completes the prefix of a name: the letters that follow make a dash at its end valid.
pub fn with_letter(prefix: &str) -> String {
    match prefix.strip_suffix('-') {
        Some(start) if !start.is_empty() => format!("{start}a"),
        _ => prefix.to_string(),
    }
}

fn no_backsteps(text: &str) -> Vec<String> {
    unless(text.split('/').all(|part| part != ".."), "must not contain '..'")
}

pub fn relative_path(text: &str) -> Vec<String> {
    [unless(!text.starts_with('/'), "must be a relative path"), no_backsteps(text)].concat()
}

/// A file in a volume. The kubelet keeps its own files there under names that begin with two dots.
fn local_path(text: &str) -> Vec<String> {
    let is_free = !text.starts_with("..") || text.starts_with("../");
    [relative_path(text), unless(is_free, "must not start with '..'")].concat()
}

fn driver_name(text: &str) -> Vec<String> {
    let length = unless(text.len() <= 63, "may not be more than 63 bytes");
    [length, subdomain(&text.to_lowercase())].concat()
}

pub fn finalizer(text: &str) -> Vec<String> {
    let is_standard = matches!(text, "kubernetes" | "orphan" | "foregroundDeletion");
    let why = "name is neither a standard finalizer name nor is it fully qualified";
    unless(is_standard || text.contains('/'), why)
}

/// The name of a controller, such as `example.com/ingress`.
fn domain_path(text: &str) -> Vec<String> {
    let is_known =
        |letter: char| letter.is_ascii_alphanumeric() || "/-._~%!$&'()*+,;=:".contains(letter);
    match text.split_once('/') {
        Some((domain, path)) if !domain.is_empty() && !path.is_empty() => {
            let why =
                "Invalid path (regex used for validation is '[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+')";
            [subdomain(domain), unless(path.chars().all(is_known), why)].concat()
        }
        _ => unless(false, "must be a domain-prefixed path (such as \"acme.io/foo\")"),
    }
}

fn signer_name(text: &str) -> Vec<String> {
    let Some((domain, path)) = text.split_once('/').filter(|(_, path)| !path.contains('/')) else {
        let why = "must be a fully qualified domain and path of the form 'example.com/signer-name'";
        return unless(false, why);
    };
    let labels = domain.split('.').map(formats::label).chain(path.split('.').map(subdomain));
    let why = "should be a domain with at least two segments separated by dots";
    let length = unless(domain.len() <= 253 && text.len() <= 571, "may not be more than 571 bytes");
    let wrong = labels.into_iter().find(|faults| !faults.is_empty()).unwrap_or_default();
    [wrong, unless(domain.contains('.'), why), length].concat()
}

fn time_zone(text: &str) -> Vec<String> {
    // The database ignores case, and Go does not.
    let zone = jiff::tz::TimeZone::get(text);
    match text {
        "" => unless(false, "timeZone must be nil or non-empty string"),
        _ => {
            let is_known = zone.is_ok_and(|zone| zone.iana_name() == Some(text));
            unless(is_known, &format!("unknown time zone {text}"))
        }
    }
}

/// An identifier of C with an optional driver before it.
fn device_attribute(text: &str) -> Vec<String> {
    let (driver, name) = text.split_once('/').map_or((None, text), |(a, b)| (Some(a), b));
    let is_identifier = name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let why = "a valid C identifier must start with alphabetic character or '_', followed by a \
               string of alphanumeric characters or '_'";
    let length = unless(name.len() <= 32, "may not be more than 32 bytes");
    [driver.map_or_default(driver_name), length, unless(is_identifier, why)].concat()
}
