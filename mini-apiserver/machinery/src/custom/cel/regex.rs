//! Functions of regular expressions (apiserver 1.35 `pkg/cel/library/regex.go`).

use cel::common::types::{CelBool, CelInt, CelList, CelString};
use cel::common::value::Val;
use cel::{DeclarationError, Env, ExecutionError, add_member_overload};

use super::super::pattern::Pattern;
use super::value::fail;

/// The function that replaces `matches` of the crate, whose expressions are not those of Go.
pub const MATCHES: &str = "@matches";

/// Declares the functions.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_member_overload!(env, fn matches: (CelString, CelString) -> Result<CelBool>, name = MATCHES)?;
    add_member_overload!(env, fn find: (CelString, CelString) -> Result<CelString>)?;
    add_member_overload!(env, fn find_all: (CelString, CelString) -> Result<CelList>)?;
    add_member_overload!(env, fn find_some: (CelString, CelString, CelInt) -> Result<CelList>,
        name = "findAll")
}

fn compile(pattern: &CelString<'_>) -> Result<Pattern, ExecutionError> {
    Pattern::new(pattern.inner()).map_err(|why| fail(format!("Illegal regex: {why}")))
}

fn matches(text: &CelString<'_>, pattern: &CelString<'_>) -> Result<CelBool, ExecutionError> {
    Ok(CelBool::from(compile(pattern)?.matches(text.inner())))
}

fn find(
    text: &CelString<'_>,
    pattern: &CelString<'_>,
) -> Result<CelString<'static>, ExecutionError> {
    let pattern = compile(pattern)?;
    let found = pattern.find_all(text.inner()).next().unwrap_or_default();
    Ok(CelString::from(found.to_string()))
}

fn find_all(
    text: &CelString<'_>,
    pattern: &CelString<'_>,
) -> Result<CelList<'static>, ExecutionError> {
    find_some(text, pattern, &CelInt::from(-1))
}

/// Returns at most `limit` matches; all if it is negative.
fn find_some(
    text: &CelString<'_>,
    pattern: &CelString<'_>,
    limit: &CelInt,
) -> Result<CelList<'static>, ExecutionError> {
    let limit = usize::try_from(*limit.inner()).unwrap_or(usize::MAX);
    let pattern = compile(pattern)?;
    Ok(strings(pattern.find_all(text.inner()).take(limit)))
}

/// Returns a list of strings.
pub fn strings<T: ToString>(texts: impl IntoIterator<Item = T>) -> CelList<'static> {
    let item = |text: T| Box::new(CelString::from(text.to_string())) as Box<dyn Val>;
    CelList::from(texts.into_iter().map(item).collect::<Vec<_>>())
}
