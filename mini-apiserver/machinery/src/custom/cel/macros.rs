//! Macros with two variables: index and element of a list, or key and value of a map (cel-go
//! `ext/comprehensions.go`).
//!
//! Each becomes a macro with one variable over the entries of its range.

use std::collections::BTreeMap;

use cel::common::ast::{ComprehensionExpr, Expr, ListExpr, LiteralValue, operators};
use cel::common::types::{CelInt, CelList, CelMap, CelMapKey, DYN_TYPE, LIST_TYPE};
use cel::common::value::{CowVal, Val};
use cel::parser::{Expression, Macro, Parser};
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

/// Declares the macros.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    env.add_overload(ENTRIES, ENTRIES, vec![DYN_TYPE], entries)?;
    env.add_overload(TO_MAP, TO_MAP, vec![LIST_TYPE], to_map)?;
    for (name, count, template) in MACROS {
        let template = Parser::new().parse(template).expect("an expression of this program");
        env.add_macro(Macro::receiver(name, count, move |helper, target, args| {
            let mut variables = Vec::new();
            for variable in &args[..2] {
                let Expr::Ident(name) = &variable.expr else {
                    return Err(helper.new_error(variable.id, "argument must be a simple name"));
                };
                variables.push(name.clone());
            }
            let mut argument = || bind_entry(&variables, args.pop().expect("the macro has it"));
            let body = argument();
            let filter = if count == 4 { argument() } else { Expression::default() };
            let range = call(ENTRIES, target.take().into_iter().collect());
            let mut expression = template.clone();
            let entry = node(Expr::Ident(ENTRY.to_string()));
            let mut values = BTreeMap::from([
                ("entries", range),
                ("entry", entry),
                ("filter", filter),
                ("body", body),
            ]);
            fill(&mut expression, &mut values);
            let is_map = name.starts_with("transformMap");
            Ok(Some(if is_map { call(TO_MAP, vec![expression]) } else { expression }))
        }))?;
    }
    Ok(())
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
