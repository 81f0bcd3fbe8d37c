//! Expressions of the Common Expression Language over objects, with a bounded cost.

mod budget;
mod cost;
mod format;
mod lists;
mod macros;
mod net;
mod quantity;
mod regex;
mod semver;
mod syntax;
#[cfg(test)]
mod tests;
mod tree;
mod url;
mod value;

use std::sync::{Arc, LazyLock};

use cel::common::ast::{Expr, LiteralValue};
use cel::common::types::CelOptional;
use cel::common::value::Val;
use cel::parser::Expression;
use cel::{Context, DeclarationError, Env, ExecutionError, Value as Cel, extensions};
use serde_json::Value;

pub use self::budget::Budget;
use self::cost::{BUDGET, charge};
use self::tree::{call, is_deeper, node};
use self::value::Opaque;
use crate::items;

/// The depth up to which an expression is evaluated on the stack of the caller. The interpreter needs
/// kilobytes for each level, and the thread of a test has 2 MiB.
const SHALLOW_DEPTH_MAX: usize = 32;
/// The operations that a thread for a deeper expression costs.
const THREAD_OPERATIONS: usize = 200;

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
    expression: Arc<Expression>,
    /// The cost of an evaluation without its loops and large values.
    operations: usize,
    is_deep: bool,
    /// Whether it compares an object with its predecessor.
    pub uses_old: bool,
}

/// The value that expressions read as `self`, and their budget.
pub struct Input {
    context: Context<'static, 'static>,
    budget: Budget,
}

impl Input {
    /// Prepares a value for any number of expressions.
    pub fn new(own: Cel, budget: &Budget) -> Self {
        let mut context = Context::with_env(ENV.clone());
        context.add_variable_as_val(BUDGET, Box::new(Opaque(budget.clone())));
        context.add_variable_from_value("self", own);
        Input { context, budget: budget.clone() }
    }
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
        let (mut expression, uses_old) =
            syntax::parse(text).map_err(|why| format!("compilation failed: {why}"))?;
        let operations = charge(&mut expression);
        let is_deep = is_deeper(&mut expression, SHALLOW_DEPTH_MAX);
        let operations = operations + if is_deep { THREAD_OPERATIONS } else { 0 };
        Ok(Compiled { expression: Arc::new(expression), operations, is_deep, uses_old })
    }

    /// Evaluates the expression with at most `operations` of the input's budget.
    ///
    /// # Errors
    /// The expression fails, or it needs more operations.
    pub fn evaluate(&self, input: &Input, old: Old, operations: i64) -> Result<Cel, Failure> {
        let resolve = || self.resolve(input, old);
        let result = input.budget.limit(operations, || match self.is_deep {
            true => syntax::with_stack(0, resolve).unwrap_or_else(|why| Err(value::fail(why))),
            false => resolve(),
        });
        match result {
            _ if input.budget.is_exceeded() => Err(Failure::Budget),
            Ok(value) => Ok(value),
            Err(ExecutionError::FunctionError { message, .. }) => Err(Failure::Error(message)),
            Err(error) => Err(Failure::Error(error.to_string())),
        }
    }

    fn resolve(&self, input: &Input, old: Old) -> Result<Cel, ExecutionError> {
        input.budget.spend(self.operations, 1)?;
        let boxed = |old: Cel| Box::<dyn Val>::try_from(old).ok();
        let old: Option<Box<dyn Val>> = match old {
            Old::Absent => None,
            Old::Value(old) => boxed(old),
            Old::Optional(old) => Some(Box::new(CelOptional::from(old.and_then(boxed)))),
        };
        let mut context = input.context.new_inner_scope();
        if let Some(old) = old {
            input.budget.weigh([&*old])?;
            context.add_variable_as_val("oldSelf", old);
        }
        Cel::resolve(&self.expression, &context)
    }
}

/// Converts a text with a function of the language, for example `timestamp`. An invalid text stays
/// a string.
pub fn parse(function: &str, text: &str) -> Cel {
    let argument = node(Expr::Literal(LiteralValue::String(text.to_string().into())));
    let call = call(function, vec![argument]);
    Cel::resolve(&call, &Context::with_env(ENV.clone())).unwrap_or_else(|_| Cel::from(text))
}
