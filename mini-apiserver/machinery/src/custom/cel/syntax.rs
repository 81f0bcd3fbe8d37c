//! Parses expressions, within the limits of cel-go's parser.
//!
//! The parser of the crate checks the length of a chain such as `1+1+1` or `a.b.c` only after it has built its
//! tree. It gets a stack for the longest chain and the deepest nesting that the text can contain.

use std::thread::{Builder, scope};

use cel::common::ast::SourceInfo;
use cel::parser::{Expression, ParseErrors};

use super::budget::Budget;
use super::tree::is_deeper;
use super::{ENV, macros};

/// The length of an expression in code points (`expressionSizeCodePointLimit`).
const LENGTH_MAX: usize = 100_000;
/// The depth of an expression (`maxRecursionDepth`).
const DEPTH_MAX: usize = 250;
/// The number of characters that can link a chain, also in strings.
const LINKS_MAX: usize = 10_000;
/// The stack for an expression of the greatest depth, in a build without optimisation.
const STACK_BYTES: usize = 32 << 20;
/// The stack for each link of a chain.
const LINK_STACK_BYTES: usize = 16 << 10;
/// The stack for each level of brackets or conditions. A build without optimisation needs up to half of it.
const LEVEL_STACK_BYTES: usize = 512 << 10;
/// The number of syntax errors in a message.
const ERRORS_MAX: usize = 30;
/// The length of a text that errors quote, in bytes.
const QUOTED_BYTES_MAX: usize = 4096;

/// The operations for the regular expressions that are checked when their expressions are written.
const LITERAL_OPERATIONS: i64 = 500_000;

/// Returns the budget for the regular expressions of one schema or one expression.
pub fn literal_budget() -> Budget {
    Budget::new(LITERAL_OPERATIONS)
}

/// Parses an expression, passes it to `check`, expands its macros and passes it to `finish`.
///
/// It does so on a thread of its own. The parser keeps caches for the whole process, so it creates
/// fewer hash maps for later expressions, and every new map changes the keys of the next one on its
/// thread. On the thread of a simulated run, the order of other maps would depend on earlier runs.
///
/// # Errors
/// The text is no expression, it exceeds a limit, or `check` finds errors.
pub fn parse<T: Send, U: Send>(
    text: &str,
    check: impl FnOnce(&Expression) -> Result<T, Vec<(u64, String)>> + Send,
    finish: impl FnOnce(Expression) -> U + Send,
) -> Result<(U, T), String> {
    let length = text.chars().count();
    if length > LENGTH_MAX {
        return Err(format!(
            "expression code point size exceeds limit: size: {length}, limit {LENGTH_MAX}"
        ));
    }
    let links = text.matches(|c| "+-*/%<>=.[".contains(c)).count() + text.matches("in").count();
    if links > LINKS_MAX {
        return Err(format!("expression has more than {LINKS_MAX} operators"));
    }
    let check_depth = |expression: &mut Expression| match is_deeper(expression, DEPTH_MAX) {
        true => Err(format!("max recursion depth exceeded: the limit is {DEPTH_MAX}")),
        false => Ok(()),
    };
    let parse = || {
        let parsed =
            ENV.parser().max_recursion_depth(DEPTH_MAX as u16).parse_with_source_info(text);
        let (mut expression, source) = parsed.map_err(|errors| describe(errors, text))?;
        check_depth(&mut expression)?;
        let checked = check(&expression).map_err(|errors| locate(errors, &source))?;
        macros::expand(&mut expression);
        check_depth(&mut expression)?;
        Ok((finish(expression), checked))
    };
    let levels = text.matches(['(', '[', '{', '?']).count().min(DEPTH_MAX);
    with_stack(links * LINK_STACK_BYTES + levels * LEVEL_STACK_BYTES, parse)?
}

fn describe(mut errors: ParseErrors, text: &str) -> String {
    errors.errors.truncate(ERRORS_MAX);
    if text.len() > QUOTED_BYTES_MAX {
        errors.errors.iter_mut().for_each(|error| error.source_info = None);
    }
    errors.to_string()
}

/// Returns the errors of the type checker with their lines, as cel-go writes them.
fn locate(mut errors: Vec<(u64, String)>, source: &SourceInfo) -> String {
    let start = |id: u64| source.offset_for(id).map_or(0, |(start, _)| start as usize);
    errors.sort_by_key(|(id, _)| start(*id));
    let show = |(id, why): &(u64, String)| {
        let before = source.source.get(..start(*id)).unwrap_or_default();
        let line = before.matches('\n').count();
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count();
        let mut error = format!("ERROR: <input>:{}:{}: {why}", line + 1, column + 1);
        let quoted = source.source.split('\n').nth(line).unwrap_or_default();
        if quoted.len() <= QUOTED_BYTES_MAX {
            error += &format!("\n | {}\n | {}^", quoted.replace('\t', " "), ".".repeat(column));
        }
        error
    };
    errors.iter().take(ERRORS_MAX).map(show).collect::<Vec<_>>().join("\n")
}

/// Does work on a thread with a stack for the deepest expression, and with `more_bytes` of it.
///
/// # Errors
/// The system has no memory for the thread, or the work panics.
pub fn with_stack<T: Send>(
    more_bytes: usize,
    work: impl FnOnce() -> T + Send,
) -> Result<T, String> {
    scope(|scope| {
        let thread = Builder::new().stack_size(STACK_BYTES + more_bytes).spawn_scoped(scope, work);
        let thread = thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        thread.join().map_err(|_| "internal error of the CEL library".to_string())
    })
}
