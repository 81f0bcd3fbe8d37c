//! Expressions of the Common Expression Language over objects, with a bounded cost.

mod cost;
mod format;
mod lists;
mod macros;
mod net;
mod quantity;
mod regex;
mod semver;
#[cfg(test)]
mod tests;
mod url;
mod value;

use std::sync::{Arc, LazyLock};

use cel::common::ast::{Expr, LiteralValue};
use cel::common::types::CelOptional;
use cel::common::value::Val;
use cel::parser::Expression;
use cel::{Context, DeclarationError, Env, ExecutionError, Program, Value as Cel, extensions};
use serde_json::Value;

use self::cost::{BUDGET, Budget, call, charge, node};
use self::value::Opaque;
use crate::items;

/// Declares functions and macros.
type Extension = fn(&mut Env) -> Result<(), DeclarationError>;

static ENV: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut env = Env::stdlib();
    let extensions: [Extension; 11] = [
        extensions::strings,
        extensions::lists,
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
});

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

/// A compiled expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Compiled {
    expression: Expression,
    /// Whether it compares an object with its predecessor.
    pub uses_old: bool,
}

/// The predecessor of an object (`oldSelf`).
#[derive(Debug)]
pub enum Old {
    /// The expression does not use it.
    Absent,
    /// The object has this one.
    Value(Cel),
    /// The expression is also evaluated for new objects (`optionalOldSelf`).
    Optional(Option<Cel>),
}

/// Why an expression has no value.
#[derive(Clone, Debug, PartialEq)]
pub enum Failure {
    /// It costs too much.
    Budget,
    /// The error of the interpreter.
    Error(String),
}

impl Compiled {
    /// Compiles an expression.
    ///
    /// # Errors
    /// The text is no expression; the message has the position.
    pub fn new(text: &str) -> Result<Self, String> {
        let program = parse_apart(text)?;
        let uses_old = program.references().has_variable("oldSelf");
        let mut expression = program.expression().clone();
        charge(&mut expression);
        Ok(Compiled { expression, uses_old })
    }

    /// Evaluates the expression. Loops reduce `budget` by their steps.
    ///
    /// # Errors
    /// The expression fails, or `budget` is used up.
    pub fn evaluate(&self, own: Cel, old: Old, budget: &mut i64) -> Result<Cel, Failure> {
        let mut context = Context::with_env(ENV.clone());
        let left = Budget::new(*budget);
        context.add_variable_as_val(BUDGET, Box::new(Opaque(left.clone())));
        context.add_variable_from_value("self", own);
        match old {
            Old::Absent => {}
            Old::Value(old) => context.add_variable_from_value("oldSelf", old),
            Old::Optional(old) => {
                let old = old.and_then(|old| Box::<dyn Val>::try_from(old).ok());
                let old = old.map_or_else(CelOptional::none, CelOptional::of);
                context.add_variable_as_val("oldSelf", Box::new(old));
            }
        }
        let result = Cel::resolve(&self.expression, &context);
        *budget = left.rest();
        match result {
            _ if *budget < 0 => Err(Failure::Budget),
            Ok(value) => Ok(value),
            Err(ExecutionError::FunctionError { message, .. }) => Err(Failure::Error(message)),
            Err(error) => Err(Failure::Error(error.to_string())),
        }
    }
}

/// Parses an expression on a thread of its own. The parser keeps caches for the whole process, so it
/// creates fewer hash maps for later expressions, and every new map changes the keys of the next one on
/// its thread. On the thread of a simulated run, the order of other maps would depend on earlier runs.
fn parse_apart(text: &str) -> Result<Program, String> {
    let parse = || ENV.compile(text).map_err(|error| format!("compilation failed: {error}"));
    std::thread::scope(|scope| scope.spawn(parse).join()).expect("the parser does not panic")
}

/// Converts a text with a function of the language, for example `timestamp`. An invalid text stays
/// a string.
pub fn parse(function: &str, text: &str) -> Cel {
    let argument = node(Expr::Literal(LiteralValue::String(text.to_string().into())));
    let call = call(function, vec![argument]);
    Cel::resolve(&call, &Context::with_env(ENV.clone())).unwrap_or_else(|_| Cel::from(text))
}
