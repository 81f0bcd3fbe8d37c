//! The cost of expressions: steps of loops, and elements that functions visit.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use cel::common::ast::{CallExpr, EntryExpr, Expr, LiteralValue, MapExpr, StructExpr};
use cel::common::types::{CelInt, DYN_TYPE, INT_TYPE, Type};
use cel::common::value::CowVal;
use cel::parser::Expression;
use cel::{DeclarationError, Env, ExecutionError};

use super::regex::MATCHES;
use super::value::{Named, Opaque, fail};

/// The variable with the budget.
pub const BUDGET: &str = "@budget";
/// The function that charges an expression for visiting a collection.
const SPEND: &str = "@spend";
/// Methods that visit each element of their list once.
const LINEAR: [&str; 11] = [
    "flatten",
    "indexOf",
    "isSorted",
    "join",
    "lastIndexOf",
    "max",
    "min",
    "reverse",
    "slice",
    "sort",
    "sum",
];

/// The number of operations that an evaluation may still need.
#[derive(Clone, Debug, Default)]
pub struct Budget(Arc<AtomicI64>);

impl PartialEq for Budget {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Named for Budget {
    const TYPE: &'static Type = &Type::new_unspecified_type("@budget");
}

impl Budget {
    /// Creates a budget.
    pub fn new(operations: i64) -> Self {
        Budget(Arc::new(AtomicI64::new(operations)))
    }

    /// Returns the rest; it is negative if the evaluation was stopped.
    pub fn rest(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Charges for `count` steps that need `cost` operations each.
    ///
    /// # Errors
    /// The budget is used up.
    pub fn spend(&self, count: usize, cost: i64) -> Result<(), ExecutionError> {
        let cost = cost.saturating_mul(count as i64);
        match self.0.fetch_sub(cost, Ordering::Relaxed) < cost {
            true => Err(fail("actual cost limit exceeded")),
            false => Ok(()),
        }
    }
}

/// Declares the function that expressions are charged with.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    let types = || vec![Budget::TYPE.to_owned(), DYN_TYPE, INT_TYPE];
    env.add_overload(SPEND, SPEND, types(), spend)
}

/// Charges for a collection and returns it. A cost of 0 stands for the size of the collection.
fn spend<'b, 'v>(mut args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let size = args[1].as_sizer().map_or(0, |range| *range.size().inner());
    let cost = args[2].downcast_ref::<CelInt>().map_or(0, |cost| *cost.inner());
    if let Some(budget) = args[0].downcast_ref::<Opaque<Budget>>() {
        budget.0.spend(size as usize, if cost == 0 { size } else { cost })?;
    }
    Ok(args.swap_remove(1))
}

/// Charges all loops of an expression: each costs the size of its range, times that of its body.
/// Returns the number of operations of one evaluation without loops.
pub fn charge(expression: &mut Expression) -> i64 {
    if let Expr::Comprehension(over) = &mut expression.expr {
        let body = charge(&mut over.loop_cond) + charge(&mut over.loop_step);
        // Macros such as `optMap` and `sortBy` have their loops in the other parts.
        let once = charge(&mut over.accu_init) + charge(&mut over.result);
        let once = once + charge(&mut over.iter_range);
        charge_range(&mut over.iter_range, body);
        return once + 1;
    }
    let below: i64 = parts(expression).into_iter().map(charge).sum();
    if let Expr::Call(call) = &mut expression.expr
        && let Some(target) = call.target.as_deref_mut()
    {
        let name = call.func_name.as_str();
        if LINEAR.contains(&name) {
            charge_range(target, 1);
        } else if name == "distinct" {
            charge_range(target, 0);
        } else if name == "matches" {
            call.func_name = MATCHES.to_string();
        } else if matches!(&target.expr, Expr::Ident(name) if name == "sets") {
            call.args.push(node(Expr::Ident(BUDGET.to_string())));
        }
    }
    below + 1
}

fn charge_range(range: &mut Expression, cost: i64) {
    let cost = node(Expr::Literal(LiteralValue::Int(cost.into())));
    let budget = node(Expr::Ident(BUDGET.to_string()));
    *range = call(SPEND, vec![budget, std::mem::take(range), cost]);
}

/// Returns the expressions of which an expression consists.
pub fn parts(expression: &mut Expression) -> Vec<&mut Expression> {
    match &mut expression.expr {
        Expr::Call(call) => call.target.as_deref_mut().into_iter().chain(&mut call.args).collect(),
        Expr::Select(select) => vec![&mut select.operand],
        Expr::List(list) => list.elements.iter_mut().collect(),
        Expr::Map(MapExpr { entries }) | Expr::Struct(StructExpr { entries, .. }) => {
            let parts = entries.iter_mut().flat_map(|entry| match &mut entry.expr {
                EntryExpr::StructField(field) => vec![&mut field.value],
                EntryExpr::MapEntry(entry) => vec![&mut entry.key, &mut entry.value],
            });
            parts.collect()
        }
        Expr::Comprehension(over) => vec![
            &mut over.iter_range,
            &mut over.accu_init,
            &mut over.loop_cond,
            &mut over.loop_step,
            &mut over.result,
        ],
        Expr::Ident(_) | Expr::Literal(_) | Expr::Unspecified => Vec::new(),
    }
}

/// Returns an expression that is not in the source text.
pub fn node(expr: Expr) -> Expression {
    Expression { id: 0, expr }
}

/// Returns a call of a function.
pub fn call(name: &str, args: Vec<Expression>) -> Expression {
    node(Expr::Call(CallExpr { func_name: name.to_string(), target: None, args }))
}
