//! The files that are built into the program, and their paths in earlier releases.

use std::io::ErrorKind;
use std::path::Path;

macro_rules! built_in {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../builtin/", $name, ".toml")))),*]
    };
}

/// The built-in scenarios with their texts.
pub const BUILT_IN: &[(&str, &str)] = built_in![
    "monzo-2017",
    "monzo-2017-short",
    "grpc-quota",
    "endpoints-null",
    "turnitin-2018",
    "gce-2016",
    "grafana-2020",
    "grafana-2019",
    "jetstack-2019",
    "zalando-2019",
    "openai-2024",
    "retry-storm",
    "ordinary-day",
    "quiet-etcd",
    "zone-loss-9",
    "growth",
    "member-replace",
    "rolling-upgrade-under-load",
    "disk-full",
    "slow-disk",
    "partial-partition",
    "etcd-chaos",
];

/// The built-in files for `include` that are not complete scenarios.
pub(super) const FRAGMENTS: &[(&str, &str)] = &[
    ("bank", include_str!("../builtin/include/bank.toml")),
    ("small-bank", include_str!("../builtin/include/small-bank.toml")),
];

/// The built-in policy files by scenario.
pub const POLICIES: &[(&str, &str)] = &[
    ("monzo-2017", include_str!("../builtin/policies/monzo-2017.toml")),
    ("zone-loss-9", include_str!("../builtin/policies/zone-loss-9.toml")),
    ("monzo-2017-short", include_str!("../builtin/policies/monzo-2017-short.toml")),
];

/// Returns the built-in file called `name`, in any letter case.
pub(super) fn named<'a>(files: &[(&'a str, &'a str)], name: &str) -> Option<(&'a str, &'a str)> {
    files.iter().copied().find(|(known, _)| known.eq_ignore_ascii_case(name))
}

/// Returns `NAME` for a path `…/FOLDER/NAME.toml` that does not exist. Earlier releases had the
/// built-in files at such paths.
pub(super) fn former_name<'a>(path: &'a Path, folder: &str) -> Option<&'a str> {
    let name = path.file_name()?.to_str()?.strip_suffix(".toml")?;
    let is_missing = || path.symlink_metadata().is_err_and(|e| e.kind() == ErrorKind::NotFound);
    (path.parent()?.ends_with(folder) && is_missing()).then_some(name)
}

pub(super) fn is_toml(name: &str) -> bool {
    name.to_ascii_lowercase().ends_with(".toml")
}
