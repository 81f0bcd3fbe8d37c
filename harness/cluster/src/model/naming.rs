//! The names of hosts and processes.

use std::net::IpAddr;

/// The host of the test's own connections.
pub(crate) const TEST_HOST: &str = "test";
/// The longest label in DNS. Linux has a similar limit for the whole name of a host.
const NAME_MAX: usize = 63;

pub(crate) fn spare_host(index: usize) -> String {
    format!("spare host {index}")
}

/// Returns the further addresses of a spare host, through which it cycles when it moves.
pub(crate) fn spare_addresses(index: usize) -> [IpAddr; 3] {
    [101, 102, 103]
        .map(|network| [10, network, (index / 250) as u8, (index % 250 + 1) as u8].into())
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
    if let Some(problem) = name_problem(name) {
        panic!("{problem}");
    }
}

/// Returns why a host cannot have this name.
pub fn name_problem(name: &str) -> Option<String> {
    let has_valid_letters = name.starts_with(|it: char| it.is_ascii_lowercase())
        && name.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '-' | '_' | '.'));
    let advice = if !has_valid_letters {
        "start with a letter, and use only a-z, 0-9, `-`, `_` and `.`".to_owned()
    } else if name.len() > NAME_MAX || name.split('.').any(str::is_empty) {
        format!("use at most {NAME_MAX} characters, and a dot only between others")
    } else {
        return None;
    };
    Some(format!("invalid name {name:?}: {advice}"))
}
