//! The names of hosts and processes.

/// The host of the test's own connections.
pub(crate) const TEST_HOST: &str = "test";
/// The longest label in DNS. Linux has a similar limit for the whole name of a host.
const NAME_MAX: usize = 63;

pub(crate) fn spare_host(index: usize) -> String {
    format!("spare host {index}")
}

pub(crate) fn process_label(host: &str, process: &str) -> String {
    match host {
        "" | TEST_HOST => "the test".to_owned(),
        _ if host == process => host.to_owned(),
        _ => format!("{process} on {host}"),
    }
}

#[track_caller]
pub(crate) fn check_name(name: &str) {
    let is_valid = name.starts_with(|it: char| it.is_ascii_lowercase())
        && name.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '-' | '_' | '.'));
    assert!(
        is_valid,
        "invalid name {name:?}: start with a letter, and use only a-z, 0-9, `-`, `_` and `.`"
    );
    assert!(
        name.len() <= NAME_MAX && name.split('.').all(|label| !label.is_empty()),
        "invalid name {name:?}: use at most {NAME_MAX} characters, and a dot only between others"
    );
}
