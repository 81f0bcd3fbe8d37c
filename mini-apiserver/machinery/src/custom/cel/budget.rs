//! The operations that the rules for one object may still need.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, ThreadId};

use cel::ExecutionError;
use cel::common::types::{CelBytes, CelList, CelMap, CelOptional, CelString, Kind, Type};
use cel::common::value::Val;

use super::super::pattern::{self, Pattern};
use super::value::{Named, fail};

/// The bytes that one operation reads, copies or creates. They bound the memory of a rule.
pub const BYTES_PER_OPERATION: usize = 256;
/// The memory of a value without its contents.
pub const VALUE_BYTES: usize = 48;
/// The memory of the table of a small map.
const MAP_BYTES: usize = 256;
/// The deepest nesting of a value. Macros can nest their results, and copies recurse.
const DEPTH_MAX: usize = 256;
/// The number of compiled regular expressions that a budget keeps.
const PATTERNS_MAX: usize = 16;

/// A number of operations, and the regular expressions whose compilation it has paid for.
#[derive(Clone, Debug, Default)]
pub struct Budget(Arc<Account>);

#[derive(Debug, Default)]
struct Account {
    rest: AtomicI64,
    patterns: Mutex<BTreeMap<String, CachedPattern>>,
}

#[derive(Debug)]
struct CachedPattern {
    pattern: Pattern,
    /// The thread that used it last. Deep expressions run on threads of their own.
    thread: ThreadId,
}

impl CachedPattern {
    fn new(pattern: Pattern) -> Self {
        CachedPattern { pattern, thread: thread::current().id() }
    }

    /// Whether `regex` reuses another thread's search cache depends on thread ids. A new cache creates
    /// hash maps, so a simulated run must always get a new one.
    fn for_this_thread(&mut self) -> Pattern {
        if self.thread != thread::current().id() {
            *self = CachedPattern::new(self.pattern.with_own_cache());
        }
        self.pattern.clone()
    }
}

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
        Budget(Arc::new(Account { rest: operations.into(), ..Account::default() }))
    }

    /// Whether an evaluation was stopped.
    pub fn is_exceeded(&self) -> bool {
        self.rest() < 0
    }

    fn rest(&self) -> i64 {
        self.0.rest.load(Ordering::Relaxed)
    }

    /// Does work that exceeds the whole budget if it needs more than `operations`.
    pub fn limit<T>(&self, operations: i64, work: impl FnOnce() -> T) -> T {
        let reserve = (self.rest() - operations).max(0);
        self.0.rest.fetch_sub(reserve, Ordering::Relaxed);
        let result = work();
        if !self.is_exceeded() {
            self.0.rest.fetch_add(reserve, Ordering::Relaxed);
        }
        result
    }

    /// Charges for `count` steps that need `cost` operations each.
    ///
    /// # Errors
    /// The budget is used up.
    pub fn spend(&self, count: usize, cost: usize) -> Result<(), ExecutionError> {
        let cost = i64::try_from(count.saturating_mul(cost)).unwrap_or(i64::MAX);
        self.0.rest.store(self.rest().saturating_sub(cost).max(-1), Ordering::Relaxed);
        if self.is_exceeded() { Err(fail("actual cost limit exceeded")) } else { Ok(()) }
    }

    /// Charges for reading or copying values.
    ///
    /// # Errors
    /// The budget is used up.
    pub fn weigh<'a, 'v: 'a>(
        &self,
        values: impl IntoIterator<Item = &'a (dyn Val + 'v)>,
    ) -> Result<(), ExecutionError> {
        // `all` and `exists` go on after an error, and must not visit the values again.
        self.spend(0, 0)?;
        let bytes = values.into_iter().map(weight).fold(0, usize::saturating_add);
        self.spend(bytes / BYTES_PER_OPERATION, 1)
    }

    /// Compiles a regular expression, and charges for a search in `text`.
    ///
    /// # Errors
    /// The expression is invalid, or the budget is used up.
    pub fn pattern(&self, source: &str, text: &str) -> Result<Pattern, ExecutionError> {
        let illegal = |why| fail(format!("Illegal regex: {why}"));
        self.spend(text.len().saturating_mul(source.len()) / BYTES_PER_OPERATION, 1)?;
        let mut patterns = self.0.patterns.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = patterns.get_mut(source) {
            return Ok(known.for_this_thread());
        }
        let compiled = pattern::check_length(source).and_then(|()| Pattern::new(source));
        let bytes = compiled.as_ref().map_or(pattern::COMPILED_BYTES_MAX, Pattern::bytes);
        self.spend(bytes / BYTES_PER_OPERATION, 1)?;
        let compiled = compiled.map_err(illegal)?;
        if patterns.len() == PATTERNS_MAX {
            patterns.clear();
        }
        patterns.insert(source.to_string(), CachedPattern::new(compiled.clone()));
        Ok(compiled)
    }
}

/// Estimates the memory of a value in bytes. One that is nested too deeply exceeds every budget.
pub fn weight(value: &(dyn Val + '_)) -> usize {
    weight_within(value, DEPTH_MAX).unwrap_or(usize::MAX)
}

fn weight_within(value: &dyn Val, levels: usize) -> Option<usize> {
    let levels = levels.checked_sub(1)?;
    let contents = if let Some(text) = value.downcast_ref::<CelString>() {
        text.len()
    } else if let Some(list) = value.downcast_ref::<CelList>() {
        list.iter().map(|item| weight_within(&**item, levels)).sum::<Option<usize>>()?
    } else if let Some(map) = value.downcast_ref::<CelMap>() {
        let entries = map.iter().map(|(key, value)| {
            Some(weight_within(key.inner(), levels)? + weight_within(&**value, levels)?)
        });
        MAP_BYTES + entries.sum::<Option<usize>>()?
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        bytes.len()
    } else if let Some(optional) = value.downcast_ref::<CelOptional>() {
        optional.inner().map_or(Some(0), |value| weight_within(value, levels))?
    } else if value.get_type().kind() == Kind::Unspecified {
        // URLs and versions keep their text.
        format!("{value:?}").len()
    } else {
        0
    };
    Some(VALUE_BYTES + contents)
}
