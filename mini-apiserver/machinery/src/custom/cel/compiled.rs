//! Compiles and evaluates expressions.

use std::sync::Arc;

use cel::common::ast::{Expr, LiteralValue};
use cel::common::types::CelOptional;
use cel::common::value::Val;
use cel::parser::Expression;
use cel::{Context, ExecutionError, Value as Cel};

use super::budget::Budget;
use super::checker::{self, Checked, Declarations};
use super::cost::{BUDGET, charge};
use super::names::unescape_keywords;
use super::tree::{call, is_deeper, node};
use super::value::{Opaque, fail};
use super::{ENV, syntax};

/// The depth up to which an expression is evaluated on the stack of the caller. The interpreter needs
/// kilobytes for each level, and the thread of a test has 2 MiB.
const SHALLOW_DEPTH_MAX: usize = 32;
/// The operations that a thread for a deeper expression costs.
const THREAD_OPERATIONS: usize = 200;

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
    /// Compiles an expression without checking its types.
    ///
    /// # Errors
    /// The text is no expression; the message has the position.
    pub fn new(text: &str) -> Result<Self, String> {
        Compiled::parse(text, |_| Ok(())).map(|(compiled, ())| compiled)
    }

    /// Compiles an expression, and finds its type and its cost. `budget` pays for its regular
    /// expressions.
    ///
    /// # Errors
    /// The text is no expression, or its types do not fit; the message has the position.
    pub fn checked(
        text: &str,
        declarations: Declarations<'_>,
        budget: &Budget,
    ) -> Result<(Self, Checked), String> {
        Compiled::parse(text, |expression| {
            let mut checked = checker::check(expression, declarations);
            if checked.errors.is_empty() {
                let literals = checked.literals.iter();
                let invalid =
                    literals.filter(|(_, function, text)| !is_valid(function, text, budget));
                let error = |(id, function, _): &(u64, String, String)| {
                    (*id, format!("invalid {function} argument"))
                };
                checked.errors = invalid.map(error).collect();
            }
            if checked.errors.is_empty() { Ok(checked) } else { Err(checked.errors) }
        })
    }

    fn parse<T: Send>(
        text: &str,
        check: impl FnOnce(&Expression) -> Result<T, Vec<(u64, String)>> + Send,
    ) -> Result<(Self, T), String> {
        let finish = |mut expression: Expression| {
            let uses_old = expression.references().has_variable("oldSelf");
            unescape_keywords(&mut expression);
            let operations = charge(&mut expression);
            let is_deep = is_deeper(&mut expression, SHALLOW_DEPTH_MAX);
            let operations = operations + if is_deep { THREAD_OPERATIONS } else { 0 };
            Compiled { expression: Arc::new(expression), operations, is_deep, uses_old }
        };
        syntax::parse(text, check, finish).map_err(|why| format!("compilation failed: {why}"))
    }

    /// Evaluates a rule with at most `operations` of the input's budget.
    ///
    /// # Errors
    /// The expression fails, or it needs more operations.
    pub fn evaluate(&self, input: &Input, old: Old, operations: i64) -> Result<Cel, Failure> {
        let boxed = |old: Cel| Box::<dyn Val>::try_from(old).ok();
        let old: Option<Box<dyn Val>> = match old {
            Old::Absent => None,
            Old::Value(old) => boxed(old),
            Old::Optional(old) => Some(Box::new(CelOptional::from(old.and_then(boxed)))),
        };
        let mut context = input.context.new_inner_scope();
        if let Some(old) = old {
            input.budget.weigh([&*old]).map_err(|_| Failure::Budget)?;
            context.add_variable_as_val("oldSelf", old);
        }
        let value = self.run(&context, &input.budget, operations)?;
        Cel::try_from(&*value).map_err(|error| Failure::Error(error.to_string()))
    }

    /// Evaluates the expression with at most `operations` of the budget that `context` has.
    ///
    /// # Errors
    /// As [`Compiled::evaluate`].
    pub fn run(
        &self,
        context: &Context<'_, 'static>,
        budget: &Budget,
        operations: i64,
    ) -> Result<Box<dyn Val>, Failure> {
        let resolve = || {
            budget.spend(self.operations, 1)?;
            Ok(Cel::resolve_val(&self.expression, context)?.into_owned())
        };
        let result = budget.limit(operations, || match self.is_deep {
            true => syntax::with_stack(0, resolve).unwrap_or_else(|why| Err(fail(why))),
            false => resolve(),
        });
        if budget.is_exceeded() {
            return Err(Failure::Budget);
        }
        result.map_err(|error| {
            Failure::Error(match error {
                ExecutionError::FunctionError { message, .. } => message,
                ExecutionError::NoSuchKey(key) => format!("no such key: {key}"),
                error => error.to_string(),
            })
        })
    }
}

/// Whether a function can parse a literal. A regular expression that is too large for the budget counts
/// as valid.
fn is_valid(function: &str, text: &str, budget: &Budget) -> bool {
    match function {
        "matches" if budget.is_exceeded() => true,
        "matches" => budget.pattern(text, "").err().is_none_or(|error| {
            ["exceed", "at most"].iter().any(|word| error.to_string().contains(word))
        }),
        _ => !matches!(parse(function, text), Cel::String(_)),
    }
}

/// Converts a text with a function of the language, for example `timestamp`. An invalid text stays
/// a string.
pub fn parse(function: &str, text: &str) -> Cel {
    let argument = node(Expr::Literal(LiteralValue::String(text.to_string().into())));
    let call = call(function, vec![argument]);
    Cel::resolve(&call, &Context::with_env(ENV.clone())).unwrap_or_else(|_| Cel::from(text))
}
