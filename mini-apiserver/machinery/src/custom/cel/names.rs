//! The names under which expressions see the fields of a schema (apiserver 1.35 `cel.Escape`).

use cel::common::ast::{Expr, LiteralValue, operators};
use cel::parser::Expression;

use super::tree::parts;

const RESERVED: &str = "as break const continue else false for function if import in let loop \
                        namespace null package return true var void while";

/// Whether a name is a keyword. An expression can write such a field as `for` or as `__for__`.
pub fn is_reserved(name: &str) -> bool {
    RESERVED.split(' ').any(|word| word == name)
}

/// Returns the name of a field in expressions; `None` if they do not see it.
pub fn escape(name: &str) -> Option<String> {
    if is_reserved(name) {
        return Some(format!("__{name}__"));
    }
    if name.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let escaped = name.replace("__", "__underscores__");
    let escaped =
        escaped.replace('.', "__dot__").replace('-', "__dash__").replace('/', "__slash__");
    escaped.chars().all(|c| c.is_ascii_alphanumeric() || c == '_').then_some(escaped)
}

/// Replaces each `__for__` by `for`, so that a value needs only one name for such a field.
pub fn unescape_keywords(expression: &mut Expression) {
    let keyword = |name: &str| {
        let inner = name.strip_prefix("__")?.strip_suffix("__")?;
        is_reserved(inner).then(|| inner.to_string())
    };
    match &mut expression.expr {
        Expr::Select(select) => {
            if let Some(keyword) = keyword(&select.field) {
                select.field = keyword;
            }
        }
        Expr::Call(call) if call.func_name == operators::OPT_SELECT => {
            if let Some(Expr::Literal(LiteralValue::String(name))) =
                call.args.last_mut().map(|name| &mut name.expr)
                && let Some(keyword) = keyword(name.inner())
            {
                *name = keyword.into();
            }
        }
        _ => {}
    }
    parts(expression).into_iter().for_each(unescape_keywords);
}
