//! Macros with two variables: index and element of a list, or key and value of a map (cel-go
//! `ext/comprehensions.go`).
//!
//! Each becomes a macro with one variable over the entries of its range.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use cel::common::ast::{CallExpr, ComprehensionExpr, Expr, ListExpr, LiteralValue, operators};
use cel::common::types::{CelInt, CelList, CelMap, CelMapKey, DYN_TYPE, LIST_TYPE};
use cel::common::value::{CowVal, Val};
use cel::parser::{Expression, Parser};
use cel::{DeclarationError, Env, ExecutionError};

use super::lists::elements;
use super::tree::{call, node, parts};
use super::value::fail;

/// The function that returns the entries of a list or a map, as lists of two values.
const ENTRIES: &str = "@entries";
/// The function that makes a map from such entries or from other maps.
const TO_MAP: &str = "@toMap";
/// The variable for an entry.
const ENTRY: &str = "@entry";

/// The name of a macro, the number of its arguments, and the expression that replaces it. There,
/// `body` and `filter` are its last arguments.
const MACROS: [(&str, usize, &str); 10] = [
    ("all", 3, "entries.all(entry, body)"),
    ("exists", 3, "entries.exists(entry, body)"),
    ("existsOne", 3, "entries.exists_one(entry, body)"),
    ("exists_one", 3, "entries.exists_one(entry, body)"),
    ("transformList", 3, "entries.map(entry, body)"),
    ("transformList", 4, "entries.map(entry, filter, body)"),
    ("transformMap", 3, "entries.map(entry, [entry[0], body])"),
    ("transformMap", 4, "entries.map(entry, filter, [entry[0], body])"),
    ("transformMapEntry", 3, "entries.map(entry, body)"),
    ("transformMapEntry", 4, "entries.map(entry, filter, body)"),
];

/// Declares the functions that the macros call.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    env.add_overload(ENTRIES, ENTRIES, vec![DYN_TYPE], entries)?;
    env.add_overload(TO_MAP, TO_MAP, vec![LIST_TYPE], to_map)
}

/// Returns the index of the macro that a call uses.
fn find(call: &CallExpr) -> Option<usize> {
    call.target.as_ref()?;
    MACROS.iter().position(|(name, count, _)| *name == call.func_name && *count == call.args.len())
}

/// Returns the names of the two variables, if a call uses one of the macros.
pub fn variables(call: &CallExpr) -> Option<[&str; 2]> {
    find(call)?;
    match [&call.args[0].expr, &call.args[1].expr] {
        [Expr::Ident(key), Expr::Ident(value)] => Some([key, value]),
        _ => None,
    }
}

/// Replaces the calls of the macros. The parser leaves them alone, so that the type checker sees them.
pub fn expand(expression: &mut Expression) {
    static TEMPLATES: LazyLock<[Expression; MACROS.len()]> = LazyLock::new(|| {
        MACROS.map(|(.., text)| Parser::new().parse(text).expect("an expression of this program"))
    });
    parts(expression).into_iter().for_each(expand);
    let Expr::Call(called) = &mut expression.expr else { return };
    let Some((index, variables)) = find(called).zip(variables(called)) else { return };
    let variables = variables.map(str::to_string);
    let mut argument = || bind_entry(&variables, called.args.pop().expect("the macro has it"));
    let body = argument();
    let filter = if MACROS[index].1 == 4 { argument() } else { Expression::default() };
    let range = call(ENTRIES, called.target.take().map(|range| *range).into_iter().collect());
    let entry = node(Expr::Ident(ENTRY.to_string()));
    let values = [("entries", range), ("entry", entry), ("filter", filter), ("body", body)];
    let mut filled = TEMPLATES[index].clone();
    fill(&mut filled, &mut BTreeMap::from(values));
    let is_map = called.func_name.starts_with("transformMap");
    *expression = if is_map { call(TO_MAP, vec![filled]) } else { filled };
}

/// Replaces the variables of a template. Only the entry occurs twice; the others are moved, since a
/// chain of macros would copy its beginning for each link.
fn fill(expression: &mut Expression, values: &mut BTreeMap<&str, Expression>) {
    if let Expr::Ident(name) = &expression.expr
        && let Some(value) = values.get_mut(name.as_str())
    {
        *expression = if name == "entry" { value.clone() } else { std::mem::take(value) };
        return;
    }
    if let Expr::Comprehension(over) = &mut expression.expr {
        over.iter_var = ENTRY.to_string();
    }
    for part in parts(expression) {
        fill(part, values);
    }
}

/// Binds both variables to the parts of the entry.
fn bind_entry(variables: &[String], body: Expression) -> Expression {
    let part = |index: i64| {
        let index = node(Expr::Literal(LiteralValue::Int(index.into())));
        call(operators::INDEX, vec![node(Expr::Ident(ENTRY.to_string())), index])
    };
    let inner = bind(&variables[1], part(1), body);
    bind(&variables[0], part(0), inner)
}

/// Returns an expression with a further variable: a loop without steps, whose result is `body`.
fn bind(name: &str, value: Expression, body: Expression) -> Expression {
    node(Expr::Comprehension(Box::new(ComprehensionExpr {
        iter_range: node(Expr::List(ListExpr::default())),
        iter_var: "#unused".to_string(),
        iter_var2: None,
        accu_var: name.to_string(),
        accu_init: value,
        loop_cond: node(Expr::Literal(LiteralValue::Boolean(false.into()))),
        loop_step: node(Expr::Ident(name.to_string())),
        result: body,
    })))
}

fn entries<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let pair = |key: Box<dyn Val + 'v>, value: &(dyn Val + 'v)| -> Box<dyn Val + 'v> {
        Box::new(CelList::from(vec![key, value.clone_as_boxed()]))
    };
    let entries: Vec<_> = if let Some(map) = args[0].downcast_ref::<CelMap>() {
        let mut entries: Vec<_> = map.iter().collect();
        entries.sort_by_key(|(key, _)| *key);
        entries
            .into_iter()
            .map(|(key, value)| pair(key.inner().clone_as_boxed(), &**value))
            .collect()
    } else {
        let items = elements(args[0].as_ref())?.into_iter().enumerate();
        items.map(|(index, item)| pair(Box::new(CelInt::from(index as i64)), item)).collect()
    };
    Ok(CowVal::owned(CelList::from(entries)))
}

fn to_map<'b, 'v>(args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let mut map = CelMap::<'v>::default().into_inner();
    let mut insert = |key: CelMapKey<'v>, value: &(dyn Val + 'v)| {
        let replaced = map.insert(key, value.clone_as_boxed());
        replaced.map_or(Ok(()), |_| Err(fail("insert failed: key already exists")))
    };
    for item in elements(args[0].as_ref())? {
        if let Some(entries) = item.downcast_ref::<CelMap>() {
            for (key, value) in entries.iter() {
                insert(key.clone(), &**value)?;
            }
        } else if let Some([key, value]) = item.downcast_ref::<CelList>().map(|pair| pair.inner()) {
            insert(key.clone().try_into()?, &**value)?;
        } else {
            return Err(fail("no such overload"));
        }
    }
    Ok(CowVal::owned(CelMap::from(map)))
}
