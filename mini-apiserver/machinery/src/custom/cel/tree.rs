//! Reads and builds the trees of expressions.

use cel::common::ast::{CallExpr, EntryExpr, Expr, MapExpr, StructExpr};
use cel::parser::Expression;

/// Whether an expression has more than `levels` levels. It visits no deeper level.
pub fn is_deeper(expression: &mut Expression, levels: usize) -> bool {
    levels == 0 || parts(expression).into_iter().any(|part| is_deeper(part, levels - 1))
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
