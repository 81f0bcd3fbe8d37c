//! Expressions of the Common Expression Language over objects, with a bounded cost.

mod authorizer;
mod budget;
mod checker;
mod compiled;
mod cost;
mod declared;
mod estimate;
mod format;
mod functions;
mod lists;
mod macros;
mod names;
mod net;
pub mod program;
mod quantity;
mod regex;
mod semver;
mod syntax;
#[cfg(test)]
mod tests;
mod tree;
mod types;
mod url;
mod value;

use std::sync::{Arc, LazyLock};

use cel::{DeclarationError, Env, extensions};
use serde_json::Value;

pub use self::budget::Budget;
pub use self::checker::Declarations;
pub use self::compiled::{Compiled, Failure, Input, Old, parse};
pub use self::declared::REQUEST_BYTES_MAX;
pub use self::names::{escape, is_reserved};
pub use self::syntax::literal_budget;
pub use self::types::Declared;
use crate::{items, process_wide};

/// Declares functions and macros.
type Extension = fn(&mut Env) -> Result<(), DeclarationError>;

static ENV: LazyLock<Arc<Env>> = LazyLock::new(|| process_wide::build(environment));

fn environment() -> Arc<Env> {
    let mut env = Env::stdlib();
    let extensions: [Extension; 12] = [
        extensions::strings,
        extensions::lists,
        authorizer::extension,
        cost::extension,
        format::extension,
        lists::extension,
        macros::extension,
        net::extension,
        quantity::extension,
        regex::extension,
        semver::extension,
        url::extension,
    ];
    for extension in extensions {
        env.add_extension(extension).expect("the extensions have different functions");
    }
    Arc::new(env)
}

/// A rule of a schema (`x-kubernetes-validations`).
#[derive(Clone, Debug, PartialEq)]
pub struct Rule {
    /// The source text of the expression.
    pub text: String,
    /// The expression, or why it does not compile.
    pub expression: Result<Compiled, String>,
    pub(super) message: String,
    pub(super) message_expression: Option<Compiled>,
    pub(super) reason: String,
    pub(super) field: String,
    pub(super) is_old_optional: bool,
}

impl Rule {
    /// Reads the rules of a schema.
    pub fn read(schema: &Value) -> Vec<Self> {
        let rule = |rule: &Value| {
            let text = |name: &str| rule[name].as_str().unwrap_or_default().trim().to_string();
            let message = text("messageExpression");
            Rule {
                expression: Compiled::new(&text("rule")),
                text: text("rule"),
                message: text("message"),
                message_expression: Some(message)
                    .filter(|message| !message.is_empty())
                    .and_then(|message| Compiled::new(&message).ok()),
                reason: text("reason"),
                field: text("fieldPath"),
                is_old_optional: rule["optionalOldSelf"] == true,
            }
        };
        items(&schema["x-kubernetes-validations"]).map(rule).collect()
    }

    /// Returns the text that explains the rule.
    pub(super) fn describe(&self) -> &str {
        if self.message.is_empty() { &self.text } else { &self.message }
    }
}
