//! Parses expressions, within the limits of cel-go's parser.
//!
//! The parser of the crate limits the nesting of brackets, but recurses for each link of a chain such
//! as `1+1+1` or `a.b.c`. It therefore gets a stack for the longest chain that the text can contain.

use std::thread::{Builder, scope};

use cel::parser::{Expression, ParseErrors};

use super::ENV;
use super::tree::is_deeper;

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
/// The number of syntax errors in a message.
const ERRORS_MAX: usize = 30;
/// The length of a text that errors quote, in bytes.
const QUOTED_BYTES_MAX: usize = 4096;

/// Parses an expression, and returns whether it reads `oldSelf`.
///
/// It does so on a thread of its own. The parser keeps caches for the whole process, so it creates
/// fewer hash maps for later expressions, and every new map changes the keys of the next one on its
/// thread. On the thread of a simulated run, the order of other maps would depend on earlier runs.
///
/// # Errors
/// The text is no expression, or it exceeds a limit.
pub fn parse(text: &str) -> Result<(Expression, bool), String> {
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
    let parse = || {
        let mut expression = ENV.parser().parse(text).map_err(|errors| describe(errors, text))?;
        if is_deeper(&mut expression, DEPTH_MAX) {
            return Err(format!("max recursion depth exceeded: the limit is {DEPTH_MAX}"));
        }
        let uses_old = expression.references().has_variable("oldSelf");
        Ok((expression, uses_old))
    };
    with_stack(links * LINK_STACK_BYTES, parse)?
}

fn describe(mut errors: ParseErrors, text: &str) -> String {
    errors.errors.truncate(ERRORS_MAX);
    if text.len() > QUOTED_BYTES_MAX {
        errors.errors.iter_mut().for_each(|error| error.source_info = None);
    }
    errors.to_string()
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
