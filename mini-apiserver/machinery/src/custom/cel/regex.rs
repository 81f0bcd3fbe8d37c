//! Functions of regular expressions (apiserver 1.35 `pkg/cel/library/regex.go`).

use cel::common::types::{CelBool, CelInt, CelList, CelString};
use cel::common::value::Val;
use cel::{DeclarationError, Env, ExecutionError, add_member_overload};

use super::budget::Budget;
use super::value::Opaque;

/// The function that replaces `matches` of the crate, whose expressions are not those of Go.
pub const MATCHES: &str = "@matches";

/// Declares the functions.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_member_overload!(env, fn matches: (CelString, CelString, Opaque<Budget>) -> Result<CelBool>, 
        name = MATCHES)?;
    add_member_overload!(env, fn find: (CelString, CelString, Opaque<Budget>) -> Result<CelString>)?;
    add_member_overload!(env, fn find_all: (CelString, CelString, Opaque<Budget>) -> Result<CelList>)?;
    add_member_overload!(env, fn find_some: (CelString, CelString, CelInt, Opaque<Budget>) -> Result<CelList>,
        name = "findAll")
}

fn matches(
    text: &CelString<'_>,
    pattern: &CelString<'_>,
    budget: &Opaque<Budget>,
) -> Result<CelBool, ExecutionError> {
    Ok(CelBool::from(budget.0.pattern(pattern, text)?.matches(text)))
}

fn find(
    text: &CelString<'_>,
    pattern: &CelString<'_>,
    budget: &Opaque<Budget>,
) -> Result<CelString<'static>, ExecutionError> {
    let pattern = budget.0.pattern(pattern, text)?;
    let found = pattern.find_all(text).next().unwrap_or_default();
    Ok(CelString::from(found.to_string()))
}

fn find_all(
    text: &CelString<'_>,
    pattern: &CelString<'_>,
    budget: &Opaque<Budget>,
) -> Result<CelList<'static>, ExecutionError> {
    find_some(text, pattern, &CelInt::from(-1), budget)
}

/// Returns at most `limit` matches; all if it is negative.
fn find_some(
    text: &CelString<'_>,
    pattern: &CelString<'_>,
    limit: &CelInt,
    budget: &Opaque<Budget>,
) -> Result<CelList<'static>, ExecutionError> {
    let limit = usize::try_from(*limit.inner()).unwrap_or(usize::MAX);
    let pattern = budget.0.pattern(pattern, text)?;
    let found =
        pattern.find_all(text).take(limit).map(|found| budget.0.spend(1, 1).map(|()| found));
    Ok(strings(found.collect::<Result<Vec<_>, _>>()?))
}

/// Returns a list of strings.
pub fn strings<T: ToString>(texts: impl IntoIterator<Item = T>) -> CelList<'static> {
    let item = |text: T| Box::new(CelString::from(text.to_string())) as Box<dyn Val>;
    CelList::from(texts.into_iter().map(item).collect::<Vec<_>>())
}
