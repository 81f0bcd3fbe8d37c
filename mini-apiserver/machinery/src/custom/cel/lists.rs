//! Functions of lists and sets (apiserver 1.35 `pkg/cel/library/lists.go`, cel-go `ext/sets.go`).

use std::cmp::Ordering;

use cel::common::functions::Function;
use cel::common::types::{CelBool, CelInt, CelList, CelOptional, DYN_TYPE, LIST_TYPE};
use cel::common::value::{CowVal, Val};
use cel::{DeclarationError, Env, ExecutionError, add_overload};

use super::budget::{BYTES_PER_OPERATION, Budget, weight};
use super::value::{Opaque, fail};

/// Declares the functions.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    let unary: [(&str, Function); 7] = [
        ("isSorted", is_sorted),
        ("sum", sum),
        ("min", min),
        ("max", max),
        ("first", first),
        ("last", last),
        ("unwrapOpt", unwrap),
    ];
    env.add_overload("optional.unwrap", "optional.unwrap(list)", vec![LIST_TYPE], unwrap)?;
    for (name, function) in unary {
        env.add_member_overload(name, &format!("list.{name}()"), LIST_TYPE, vec![], function)?;
    }
    let binary: [(&str, Function); 2] = [("indexOf", index_of), ("lastIndexOf", last_index_of)];
    for (name, function) in binary {
        let id = format!("list.{name}(dyn)");
        env.add_member_overload(name, &id, LIST_TYPE, vec![DYN_TYPE], function)?;
    }
    add_overload!(env, fn contains: (CelList, CelList, Opaque<Budget>) -> Result<CelBool>,
        name = "sets.contains")?;
    add_overload!(env, fn equivalent: (CelList, CelList, Opaque<Budget>) -> Result<CelBool>,
        name = "sets.equivalent")?;
    add_overload!(env, fn intersects: (CelList, CelList, Opaque<Budget>) -> Result<CelBool>,
        name = "sets.intersects")
}

/// Returns the elements of a list, or the keys of a map.
///
/// # Errors
/// The value is neither.
pub fn elements<'b, 'v>(
    range: &'b (dyn Val + 'v),
) -> Result<Vec<&'b (dyn Val + 'v)>, ExecutionError> {
    let mut items = range.as_iterable().ok_or_else(|| fail("no such overload"))?.iter();
    Ok(std::iter::from_fn(|| items.next()).collect())
}

fn compare(a: &dyn Val, b: &dyn Val) -> Result<Ordering, ExecutionError> {
    a.as_comparer().ok_or_else(|| fail("no such overload"))?.compare(b)
}

fn is_sorted<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    for pair in elements(args[0].as_ref())?.windows(2) {
        if compare(pair[0], pair[1])?.is_gt() {
            return Ok(CowVal::owned(CelBool::from(false)));
        }
    }
    Ok(CowVal::owned(CelBool::from(true)))
}

fn sum<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let items = elements(args[0].as_ref())?;
    let Some((first, rest)) = items.split_first() else {
        return Ok(CowVal::owned(CelInt::from(0)));
    };
    // Kubernetes adds only numbers and durations. Texts and lists would be copied for each element.
    if first.as_sizer().is_some() {
        return Err(fail("no such overload"));
    }
    let mut sum = first.clone_as_boxed();
    for item in rest {
        let adder = sum.as_adder().ok_or_else(|| fail("no such overload"))?;
        sum = adder.add(*item)?.into_owned();
    }
    Ok(CowVal::Owned(sum))
}

fn min<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    extreme(&args[0], Ordering::Less, "min")
}

fn max<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    extreme(&args[0], Ordering::Greater, "max")
}

fn extreme<'b, 'v>(
    list: &CowVal<'b, 'v>,
    wanted: Ordering,
    name: &str,
) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let items = elements(list.as_ref())?;
    let empty = || fail(format!("{name} called on empty list"));
    let (mut found, rest) = items.split_first().ok_or_else(empty)?;
    for item in rest {
        if compare(*item, *found)? == wanted {
            found = item;
        }
    }
    Ok(CowVal::Owned(found.clone_as_boxed()))
}

fn first<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let item = elements(args[0].as_ref())?.first().map(|item| item.clone_as_boxed());
    Ok(CowVal::owned(CelOptional::from(item)))
}

fn last<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let item = elements(args[0].as_ref())?.last().map(|item| item.clone_as_boxed());
    Ok(CowVal::owned(CelOptional::from(item)))
}

/// Returns the values that a list of optional ones has.
fn unwrap<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let mut values = Vec::new();
    for item in elements(args[0].as_ref())? {
        let item = item.downcast_ref::<CelOptional>().ok_or_else(|| fail("no such overload"))?;
        values.extend(item.inner().map(|value| value.clone_as_boxed()));
    }
    Ok(CowVal::owned(CelList::from(values)))
}

fn index_of<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let items = elements(args[0].as_ref())?;
    Ok(index(items.iter().position(|item| item.equals(args[1].as_ref()))))
}

fn last_index_of<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let items = elements(args[0].as_ref())?;
    Ok(index(items.iter().rposition(|item| item.equals(args[1].as_ref()))))
}

fn index<'b, 'v>(position: Option<usize>) -> CowVal<'b, 'v> {
    CowVal::owned(CelInt::from(position.map_or(-1, |position| position as i64)))
}

fn has(list: &CelList<'_>, wanted: &dyn Val) -> bool {
    list.iter().any(|item| item.equals(wanted))
}

/// Charges for a comparison of each element with each element of the other list.
fn charge_pairs(
    list: &CelList<'_>,
    other: &CelList<'_>,
    budget: &Budget,
) -> Result<(), ExecutionError> {
    budget.spend(list.len(), other.len().max(weight(other) / BYTES_PER_OPERATION))
}

/// Whether the first list has all elements of the second.
fn contains(
    list: &CelList<'_>,
    other: &CelList<'_>,
    budget: &Opaque<Budget>,
) -> Result<CelBool, ExecutionError> {
    charge_pairs(list, other, &budget.0)?;
    Ok(CelBool::from(other.iter().all(|wanted| has(list, wanted.as_ref()))))
}

fn equivalent(
    list: &CelList<'_>,
    other: &CelList<'_>,
    budget: &Opaque<Budget>,
) -> Result<CelBool, ExecutionError> {
    let both = *contains(list, other, budget)?.inner() && *contains(other, list, budget)?.inner();
    Ok(CelBool::from(both))
}

fn intersects(
    list: &CelList<'_>,
    other: &CelList<'_>,
    budget: &Opaque<Budget>,
) -> Result<CelBool, ExecutionError> {
    charge_pairs(list, other, &budget.0)?;
    Ok(CelBool::from(list.iter().any(|item| has(other, item.as_ref()))))
}
