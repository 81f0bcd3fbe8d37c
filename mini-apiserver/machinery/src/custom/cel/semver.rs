//! Semantic versions (apiserver 1.35 `pkg/cel/library/semverlib.go`).

use cel::common::types::{CelBool, CelInt, CelString, Type};
use cel::{DeclarationError, Env, ExecutionError, add_member_overload, add_overload};
use semver::{BuildMetadata, Version};

use super::value::{Named, Opaque, compare_to, fail, is_greater_than, is_less_than};

impl Named for Version {
    const TYPE: &'static Type = &Type::new_unspecified_type("kubernetes.Semver");
}

/// Declares the functions.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_overload!(env, fn semver: (CelString) -> Result<Opaque<Version>>)?;
    add_overload!(env, fn semver_normal: (CelString, CelBool) -> Result<Opaque<Version>>,
        name = "semver")?;
    add_overload!(env, fn is_semver: (CelString) -> CelBool)?;
    add_overload!(env, fn is_semver_normal: (CelString, CelBool) -> CelBool, name = "isSemver")?;
    add_member_overload!(env, fn major: (Opaque<Version>) -> CelInt)?;
    add_member_overload!(env, fn minor: (Opaque<Version>) -> CelInt)?;
    add_member_overload!(env, fn patch: (Opaque<Version>) -> CelInt)?;
    add_member_overload!(env, fn is_greater_than: (Opaque<Version>, Opaque<Version>) -> CelBool)?;
    add_member_overload!(env, fn is_less_than: (Opaque<Version>, Opaque<Version>) -> CelBool)?;
    add_member_overload!(env, fn compare_to: (Opaque<Version>, Opaque<Version>) -> CelInt)
}

fn parse(text: &str, is_normalized: bool) -> Result<Version, String> {
    let text = if is_normalized { normalize(text)? } else { text.to_string() };
    let version = Version::parse(&text).map_err(|error| error.to_string())?;
    // Build metadata does not count in comparisons.
    Ok(Version { build: BuildMetadata::EMPTY, ..version })
}

/// Removes `v` and leading zeros, and adds missing numbers.
fn normalize(text: &str) -> Result<String, String> {
    let text = text.trim_prefix('v');
    let mut parts: Vec<String> = text.splitn(3, '.').map(without_zeros).collect();
    if parts.len() < 3 && parts[parts.len() - 1].contains(['+', '-']) {
        return Err("short version cannot contain PreRelease/Build meta data".to_string());
    }
    parts.resize(3, "0".to_string());
    Ok(parts.join("."))
}

fn without_zeros(part: &str) -> String {
    let rest = part.trim_start_matches('0');
    match part.is_empty() || rest.starts_with(|first: char| first.is_ascii_digit()) {
        true => rest.to_string(),
        false => format!("0{rest}"),
    }
}

fn semver(text: &CelString<'_>) -> Result<Opaque<Version>, ExecutionError> {
    parse(text.inner(), false).map(Opaque).map_err(fail)
}

fn semver_normal(
    text: &CelString<'_>,
    normal: &CelBool,
) -> Result<Opaque<Version>, ExecutionError> {
    parse(text.inner(), *normal.inner()).map(Opaque).map_err(fail)
}

fn is_semver(text: &CelString<'_>) -> CelBool {
    CelBool::from(parse(text.inner(), false).is_ok())
}

fn is_semver_normal(text: &CelString<'_>, normal: &CelBool) -> CelBool {
    CelBool::from(parse(text.inner(), *normal.inner()).is_ok())
}

fn major(version: &Opaque<Version>) -> CelInt {
    CelInt::from(version.0.major as i64)
}

fn minor(version: &Opaque<Version>) -> CelInt {
    CelInt::from(version.0.minor as i64)
}

fn patch(version: &Opaque<Version>) -> CelInt {
    CelInt::from(version.0.patch as i64)
}
