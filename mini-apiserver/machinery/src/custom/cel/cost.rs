//! The cost of expressions: steps of loops, and the size of the values that operations read or copy.
//!
//! The interpreter counts nothing, so [`charge`] adds calls to an expression that reduce its budget.
//! Each of them runs before the work that it pays for.

use cel::common::ast::{CallExpr, Expr, LiteralValue, operators};
use cel::common::types::{CelInt, CelList, CelMap, CelString, DYN_TYPE, INT_TYPE, STRING_TYPE};
use cel::common::value::{CowVal, Val};
use cel::parser::Expression;
use cel::{Context, DeclarationError, Env, ExecutionError, Value as Cel};

use super::ENV;
use super::budget::{BYTES_PER_OPERATION, Budget, VALUE_BYTES, weight};
use super::lists::elements;
use super::regex::MATCHES;
use super::tree::{call, node, parts};
use super::value::{Named, Opaque, fail};

/// The variable with the budget.
pub const BUDGET: &str = "@budget";
/// The function that charges for a loop over a collection.
const SPEND: &str = "@spend";
/// Like [`SPEND`], for the range of a macro.
const ITERATE: &str = "@iterate";
/// The function that charges for the size of a value.
const WEIGH: &str = "@weigh";
/// The function that charges for a search in a collection.
const SEARCH: &str = "@search";
/// The function that charges for a method of [`PRICED`], and calls it.
const CALL: &str = "@call";
/// The variable in which macros collect their result.
const RESULT: &str = "@result";

/// Methods that visit each element of their list once.
const LINEAR: [&str; 8] = ["flatten", "isSorted", "max", "min", "reverse", "slice", "sort", "sum"];
/// Methods whose work or result can be much larger than their operands.
const PRICED: [&str; 8] =
    ["distinct", "format", "getQuery", "indexOf", "join", "lastIndexOf", "replace", "split"];
/// Functions that look like methods of a variable.
const QUALIFIED: [(&str, &[&str]); 6] = [
    ("format", &["named"]),
    ("ip", &["isCanonical"]),
    ("lists", &["range"]),
    ("optional", &["none", "of", "ofNonZeroValue", "unwrap"]),
    ("sets", &["contains", "equivalent", "intersects"]),
    ("strings", &["quote"]),
];

type Charged<'b, 'v> = Result<CowVal<'b, 'v>, ExecutionError>;

/// Declares the functions that expressions are charged with.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    let budget = || Budget::TYPE.to_owned();
    env.add_overload(SPEND, SPEND, vec![budget(), DYN_TYPE, INT_TYPE], spend)?;
    env.add_overload(ITERATE, ITERATE, vec![budget(), DYN_TYPE, INT_TYPE], iterate)?;
    env.add_overload(WEIGH, WEIGH, vec![budget(), DYN_TYPE], weigh)?;
    env.add_overload(SEARCH, SEARCH, vec![budget(), DYN_TYPE], search)?;
    for operands in 1..=4 {
        let types = [budget(), STRING_TYPE].into_iter().chain((0..operands).map(|_| DYN_TYPE));
        env.add_overload(CALL, &format!("{CALL}{operands}"), Vec::from_iter(types), call_priced)?;
    }
    Ok(())
}

/// Returns the first argument of a function of this module.
fn budget_of(args: &[CowVal<'_, '_>]) -> Result<Budget, ExecutionError> {
    let budget = args[0].downcast_ref::<Opaque<Budget>>();
    budget.map(|budget| budget.0.clone()).ok_or_else(|| fail("no such overload"))
}

/// Charges for a loop, which copies each element or key, and returns its collection or length.
fn spend<'b, 'v>(mut args: Vec<CowVal<'b, 'v>>) -> Charged<'b, 'v> {
    let budget = budget_of(&args)?;
    let number = |index: usize| {
        let number = args[index].downcast_ref::<CelInt>().map_or(0, |number| *number.inner());
        usize::try_from(number).unwrap_or(0)
    };
    let size = args[1].as_sizer().map_or_else(|| number(1), |range| *range.size().inner() as usize);
    budget.spend(size, number(2))?;
    budget.weigh(elements(args[1].as_ref()).unwrap_or_default())?;
    Ok(args.swap_remove(1))
}

/// Charges for a macro's loop, and replaces a map by its sorted keys. A deep expression runs on another
/// thread, where no seed controls the order of hash maps.
fn iterate<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Charged<'b, 'v> {
    let range = spend(args)?;
    let Some(map) = range.downcast_ref::<CelMap>() else { return Ok(range) };
    let mut keys: Vec<_> = map.keys().collect();
    keys.sort();
    let keys: Vec<Box<dyn Val + 'v>> =
        keys.into_iter().map(|key| key.inner().clone_as_boxed()).collect();
    Ok(CowVal::owned(CelList::from(keys)))
}

fn weigh<'b, 'v>(mut args: Vec<CowVal<'b, 'v>>) -> Charged<'b, 'v> {
    budget_of(&args)?.weigh([args[1].as_ref()])?;
    Ok(args.swap_remove(1))
}

/// A map finds a key without visiting the others.
fn search<'b, 'v>(mut args: Vec<CowVal<'b, 'v>>) -> Charged<'b, 'v> {
    if args[1].downcast_ref::<CelMap>().is_some() { Ok(args.swap_remove(1)) } else { weigh(args) }
}

/// Calls a method. The arguments are the budget, the name, the target and the method's own.
fn call_priced<'b, 'v>(mut args: Vec<CowVal<'b, 'v>>) -> Charged<'b, 'v> {
    const NAMES: [&str; 4] = ["@0", "@1", "@2", "@3"];
    let budget = budget_of(&args)?;
    let operands = args.split_off(2);
    let name = text_of(args[1].as_ref());
    budget.weigh(operands.iter().map(AsRef::as_ref))?;
    budget.spend(price(name, &operands) / BYTES_PER_OPERATION, 1)?;
    let mut context = Context::with_env(ENV.clone());
    let mut variables = Vec::new();
    for (name, operand) in NAMES.into_iter().zip(operands) {
        context.add_variable_as_val(name, operand.into_owned());
        variables.push(node(Expr::Ident(name.to_string())));
    }
    let target = Some(Box::new(variables.remove(0)));
    let call = node(Expr::Call(CallExpr { func_name: name.to_string(), target, args: variables }));
    let result = Cel::resolve_val(&call, &context)?.into_owned();
    Ok(CowVal::Owned(result))
}

fn text_of<'a>(value: &'a (dyn Val + '_)) -> &'a str {
    value.downcast_ref::<CelString>().map_or("", |text| text.inner())
}

/// Returns an upper bound of the bytes that a method of [`PRICED`] compares or creates.
fn price(name: &str, operands: &[CowVal<'_, '_>]) -> usize {
    let text = |index: usize| operands.get(index).map_or("", |value| text_of(value.as_ref()));
    let count = operands[0].downcast_ref::<CelList>().map_or(0, |list| list.len());
    let parts = || text(0).matches(text(1)).count() + 1;
    let (times, bytes) = match name {
        "distinct" => (count, weight(operands[0].as_ref()).max(count * BYTES_PER_OPERATION)),
        // The longest clause is a number of 309 digits with 100 decimals.
        "format" => (text(0).matches('%').count(), 512),
        "getQuery" => (weight(operands[0].as_ref()), VALUE_BYTES),
        "join" => (count, text(1).len().max(BYTES_PER_OPERATION)),
        "replace" => (parts(), text(2).len()),
        "split" => (parts(), 2 * VALUE_BYTES),
        _ if count > 0 => (count, BYTES_PER_OPERATION),
        // The search for a text compares it at each position.
        _ => (text(0).len(), text(1).len()),
    };
    times.saturating_mul(bytes)
}

/// Adds the charges to an expression. A loop costs the size of its range, times that of its body.
/// Returns the number of operations of one evaluation without loops.
pub fn charge(expression: &mut Expression) -> usize {
    if let Expr::Comprehension(over) = &mut expression.expr {
        let body = charge(&mut over.loop_cond) + charge(&mut over.loop_step);
        // Macros such as `optMap` and `sortBy` have their loops in the other parts.
        let once = charge(&mut over.accu_init) + charge(&mut over.result);
        let once = once + charge(&mut over.iter_range);
        charge_range(ITERATE, &mut over.iter_range, body);
        charge_size(&mut over.accu_init);
        charge_size(&mut over.result);
        return once + 1;
    }
    let below: usize = parts(expression).into_iter().map(charge).sum();
    match &mut expression.expr {
        Expr::Call(call) => {
            // An optional value is a copy. Its key goes through the budget too, so that no further
            // copy follows once the budget is used up: `||` and `exists` go on after an error.
            if let (operators::OPT_INDEX | operators::OPT_SELECT, [_, key]) =
                (call.func_name.as_str(), &mut call.args[..])
            {
                wrap(WEIGH, key, None);
                charge_size(expression);
            } else {
                charge_call(call);
            }
        }
        Expr::List(_) | Expr::Map(_) => parts(expression).into_iter().for_each(charge_size),
        Expr::Literal(literal) => {
            return 1 + weight(literal.to_val().as_ref()) / BYTES_PER_OPERATION;
        }
        _ => {}
    }
    below + 1
}

fn charge_call(call: &mut CallExpr) {
    let is_literal = |operand: &Expression| matches!(operand.expr, Expr::Literal(_));
    if call.func_name == "matches" {
        call.func_name = MATCHES.to_string();
        if call.target.is_none() && !call.args.is_empty() {
            call.target = Some(Box::new(call.args.remove(0)));
        }
    }
    let namespace = namespace(call);
    let name = call.func_name.as_str();
    match (name, &mut call.args[..]) {
        // These read booleans or lengths, or hand an operand on.
        (operators::CONDITIONAL | operators::LOGICAL_AND | operators::LOGICAL_OR, _)
        | (operators::LOGICAL_NOT | operators::NOT_STRICTLY_FALSE | "size", _) => {}
        (operators::EQUALS | operators::NOT_EQUALS, [left, _]) if is_literal(left) => {}
        (operators::EQUALS | operators::NOT_EQUALS, [_, right])
        | (operators::INDEX, [_, right]) => {
            charge_size(right);
        }
        ("range", [length]) if namespace.is_some() => charge_range(SPEND, length, 1),
        (operators::IN, [wanted, collection]) => {
            charge_size(wanted);
            wrap(SEARCH, collection, None);
        }
        (_, args) if PRICED.contains(&name) && call.target.is_some() && args.len() < 4 => {
            let name = node(Expr::Literal(LiteralValue::String(name.to_string().into())));
            let target = call.target.take().map(|target| *target);
            call.args.splice(..0, [budget(), name].into_iter().chain(target));
            call.func_name = CALL.to_string();
        }
        (_, args) => {
            args.iter_mut().for_each(charge_size);
            match call.target.as_deref_mut().filter(|_| namespace.is_none()) {
                Some(target) if LINEAR.contains(&name) => charge_range(SPEND, target, 1),
                Some(target) => charge_size(target),
                None => {}
            }
            if namespace == Some("sets") || [MATCHES, "find", "findAll"].contains(&name) {
                call.args.push(budget());
            }
        }
    }
}

/// Returns the first part of the name of a function such as `sets.contains`.
fn namespace(call: &CallExpr) -> Option<&'static str> {
    let Expr::Ident(target) = &call.target.as_ref()?.expr else { return None };
    let is_called = |(namespace, names): &(&str, &[&str])| {
        *namespace == target.trim_start_matches('.') && names.contains(&call.func_name.as_str())
    };
    QUALIFIED.into_iter().find(is_called).map(|(namespace, _)| namespace)
}

/// Charges for the size of an operand, unless it has paid for its parts.
fn charge_size(operand: &mut Expression) {
    match &operand.expr {
        Expr::Literal(_) | Expr::List(_) | Expr::Map(_) => {}
        // The interpreter appends in place only if it recognises the step of a macro.
        Expr::Ident(name) if name == RESULT => {}
        Expr::Call(call) if call.func_name == WEIGH => {}
        _ => wrap(WEIGH, operand, None),
    }
}

fn charge_range(function: &str, range: &mut Expression, cost: usize) {
    wrap(function, range, Some(node(Expr::Literal(LiteralValue::Int((cost as i64).into())))));
}

/// Passes an operand through a function that charges for it.
fn wrap(function: &str, operand: &mut Expression, more: Option<Expression>) {
    *operand =
        call(function, [budget(), std::mem::take(operand)].into_iter().chain(more).collect());
}

fn budget() -> Expression {
    node(Expr::Ident(BUDGET.to_string()))
}
