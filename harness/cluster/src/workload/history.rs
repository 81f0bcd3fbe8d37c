//! Runs concurrent clients, and checks the history of their calls.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::panic::Location;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{FutureExt, LocalBoxFuture, join_all};
use harness_env::rng::derive;
use harness_histories::model::{self, BUDGET, Call, Outcome, Verdict};
use harness_histories::timeline::Moment;
use harness_sim::watchdog;

use super::chart::{chart, describe_outcome};
use super::pacing::Pacing;
use crate::model::error::{Error, Result};
use crate::model::observed::CallCounts;
use crate::search::injector::injector;
use crate::state::observer::observer;
use crate::state::report::report;
use crate::state::retry::eventually;
use crate::state::timeline::timeline;
use crate::state::world;

/// How long [`History::read`] tries.
const READ_LIMIT: Duration = Duration::from_mins(5);
/// A message names this many lost or duplicated items.
const ITEMS_SHOWN: usize = 10;

type Caller<'a, Op, R> = dyn Fn(Rc<Op>) -> LocalBoxFuture<'a, Result<R>> + 'a;

/// The calls of a [workload](crate::Sim::workload): their operations, their times and their replies of type `R`.
///
/// `Debug` prints them as a list.
#[must_use = "a workload tests nothing until its history is checked"]
pub struct History<'a, Op, R> {
    caller: Box<Caller<'a, Op, R>>,
    /// In the order in which they began.
    calls: RefCell<Vec<Call<Rc<Op>, R>>>,
    /// The number of starts and ends so far.
    events: Cell<u64>,
}

pub(crate) async fn run<'a, Op: Debug + 'a, R: Debug>(
    caller: &Location<'_>,
    clients: usize,
    operations: Vec<Op>,
    call: impl AsyncFn(&Op) -> Result<R> + 'a,
) -> History<'a, Op, R> {
    let place = format!("{}:{}", caller.file(), caller.line());
    observer().update(|run| _ = run.workloads.entry(place.clone()).or_default());
    let call = Rc::new(call);
    let caller = move |operation: Rc<Op>| {
        let call = call.clone();
        async move { call(&operation).await }.boxed_local()
    };
    let history =
        History { caller: Box::new(caller), calls: RefCell::default(), events: Cell::new(0) };
    let client_count = clients.min(operations.len());
    let waiting = RefCell::new(operations.into_iter());
    let (pacing, remaining) = (Pacing::default(), || waiting.borrow().len());
    let next = async || {
        pacing.admit(remaining).await;
        waiting.borrow_mut().next()
    };
    let run_client = async |client| {
        let mut errors = 0;
        while let Some(operation) = next().await {
            let faults = injector().map(|injector| injector.ended_faults());
            let variant = variant(&operation);
            count(&place, &variant, |calls| calls.all += 1);
            let (index, result) = history.call(client, Rc::new(operation)).await;
            let is_disturbed =
                injector().zip(faults).is_some_and(|(it, n)| it.started_faults() > n);
            count(&place, &variant, |calls| {
                calls.succeeded += usize::from(result.is_ok());
                calls.without_effect +=
                    usize::from(result.as_ref().is_err_and(Error::had_no_effect));
                calls.disturbed += usize::from(is_disturbed);
            });
            if result.is_err() {
                let outcome = describe_outcome(&history.calls.borrow()[index]);
                report().detail(format!("client {client}: {outcome}"));
            }
            match result {
                Ok(()) => errors = 0,
                Err(_) if remaining() > 0 => {
                    pacing.pause_after_error(remaining(), &mut errors).await
                }
                Err(_) => {}
            }
        }
    };
    join_all((1..=client_count).map(&run_client)).await;
    pacing.finish().await;
    history.observe_patterns();
    history
}

fn count(place: &str, variant: &str, change: impl FnOnce(&mut CallCounts)) {
    observer().update(|run| {
        let variants = run.workloads.get_mut(place).expect("its workload has begun");
        change(variants.entry(variant.to_owned()).or_default());
    });
}

/// Returns the names in an operation's `Debug` text: `Put` for `(7, Put("a"))`, and nothing for a number or a string.
fn variant(operation: &impl Debug) -> String {
    let text =
        format!("{operation:?}").replace(r"\\", "").replace(r#"\""#, "").replace(r#"'"'"#, "");
    let code = text.split('"').step_by(2);
    let mut names = Vec::new();
    // A character's quotes stay, so that it is no name.
    for word in code
        .flat_map(|it| it.split(|letter: char| !letter.is_alphanumeric() && !"_'".contains(letter)))
    {
        let is_name = word.starts_with(char::is_uppercase) || ["true", "false"].contains(&word);
        if is_name && !names.contains(&word) {
            names.push(word);
        }
    }
    names.join(" ")
}

impl<Op: Debug, R: Debug> History<'_, Op, R> {
    /// Makes one more call, usually a read after [`heal`](crate::Sim::heal), and adds it to the history.
    ///
    /// It repeats the call until it succeeds, and records each attempt.
    ///
    /// # Errors
    /// The last attempt's error, after five minutes of virtual time.
    pub async fn read(&self, operation: Op) -> Result<R>
    where
        R: Clone,
    {
        let operation = Rc::new(operation);
        let attempt = async || {
            let (index, result) = self.call(1, operation.clone()).await;
            result.map(|()| index)
        };
        let index = eventually(READ_LIMIT, attempt).await?;
        Ok(self.calls.borrow()[index].reply().expect("it has succeeded").clone())
    }

    /// Checks that the service has behaved like `model`, which handles one operation at a time.
    ///
    /// `step` applies an operation to the model, and returns the reply that the service should give. The check
    /// looks for an order of the calls in which all replies match, and each call takes effect between its start
    /// and its reply. That property is called *linearizability*. The check also tries orders that never happened,
    /// so `step` must not panic in any state.
    ///
    /// If the check needs more than a million steps, the test is inconclusive. Long histories need
    /// [`check_each_key`](Self::check_each_key).
    ///
    /// # Errors
    /// No such order exists. The message has a chart of the calls that show it.
    #[track_caller]
    pub fn check<M: Clone + Ord>(&self, model: M, step: impl Fn(&mut M, &Op) -> R) -> Result
    where
        Op: PartialEq,
        R: PartialEq,
    {
        self.check_each_key(|_| (), model, step)
    }

    /// Like [`check`](Self::check), but checks the calls of each key alone, with a copy of `model`.
    ///
    /// That is much faster, and as strict if no operation depends on those with another key.
    ///
    /// # Errors
    /// No order exists for one of the keys.
    #[track_caller]
    pub fn check_each_key<K: Ord, M: Clone + Ord>(
        &self,
        key: impl Fn(&Op) -> K,
        model: M,
        step: impl Fn(&mut M, &Op) -> R,
    ) -> Result
    where
        Op: PartialEq,
        R: PartialEq,
    {
        let calls = self.calls.borrow();
        let mut parts = BTreeMap::<K, BTreeSet<usize>>::new();
        for (index, call) in calls.iter().enumerate() {
            parts.entry(key(&call.operation)).or_default().insert(index);
        }
        let step = |model: &mut M, operation: &Rc<Op>| step(model, operation);
        for part in parts.into_values() {
            // The budget ends it.
            match watchdog::exempt(|| {
                model::check_part(&calls, part.clone(), &model, &step, BUDGET)
            }) {
                Verdict::Linearizable => {}
                Verdict::NotLinearizable(found) => {
                    let culprit = calls[found.culprit].called;
                    let overlaps =
                        |call: &&Call<_, _>| call.returned().is_none_or(|end| end > culprit);
                    let first = found.shown.iter().map(|index| &calls[*index]).find(overlaps);
                    timeline().mark_race(first.map_or(culprit, |call| call.called).at);
                    return Err(Error::from(chart(&calls, &found)));
                }
                Verdict::Unknown => {
                    let unknown =
                        part.iter().filter(|index| calls[**index].returned().is_none()).count();
                    report().add_gap(format!(
                        "the check found no order for {} calls, {unknown} of them with an unknown outcome, and \
                         could not try all orders. Use `check_each_key`, use fewer operations or clients, read \
                         more often, or return `Error::no_effect` where you can",
                        part.len()
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that nothing acknowledged is lost, and that nothing is duplicated.
    ///
    /// `item` returns what an operation adds, if anything, such as the ID of an order. `found` has the items that
    /// exist in the end, for example from a query. Each successful call must have added its item once, and each
    /// call with an unknown outcome at most once.
    ///
    /// # Errors
    /// An item is missing, or occurs more often than the calls explain.
    #[track_caller]
    pub fn check_exactly_once<T: Debug + Ord>(
        &self,
        found: impl IntoIterator<Item = T>,
        item: impl Fn(&Op) -> Option<T>,
    ) -> Result {
        #[derive(Default)]
        struct Counts {
            acknowledged: usize,
            unknown: usize,
            found: usize,
        }
        let mut items = BTreeMap::<T, Counts>::new();
        for call in self.calls.borrow().iter() {
            let Some(item) = item(&call.operation) else { continue };
            let counts = items.entry(item).or_default();
            counts.acknowledged += usize::from(call.reply().is_some());
            counts.unknown += usize::from(call.returned().is_none());
        }
        found.into_iter().for_each(|item| items.entry(item).or_default().found += 1);
        let mut problems = items.iter().filter_map(|(item, counts)| {
            let Counts { acknowledged, unknown, found } = *counts;
            let problem = match acknowledged + unknown {
                _ if found < acknowledged => "an acknowledged item is lost",
                most if found <= most => return None,
                0 => "an item exists although no call can have added it",
                _ => "an item is duplicated",
            };
            let counts = format!("found {found}, acknowledged {acknowledged}, unknown {unknown}");
            Some(format!("{problem} [{item:?}]: {counts}"))
        });
        match Vec::from_iter(problems.by_ref().take(ITEMS_SHOWN)).join("\n") {
            text if text.is_empty() => Ok(()),
            text => Err(Error::from(text + if problems.next().is_some() { "\n…" } else { "" })),
        }
    }

    /// Returns the call's index. Its outcome stays unknown if the future is dropped.
    async fn call(&self, client: usize, operation: Rc<Op>) -> (usize, Result) {
        let index = self.calls.borrow().len();
        let (called, outcome) = (self.now(), Outcome::Unknown("no reply".to_owned()));
        self.calls.borrow_mut().push(Call {
            client,
            operation: operation.clone(),
            called,
            outcome,
        });
        let reply = (self.caller)(operation).await;
        let result = reply.as_ref().map(drop).map_err(Error::clone);
        self.calls.borrow_mut()[index].outcome = match reply {
            Ok(reply) => Outcome::Reply(reply, self.now()),
            Err(error) if error.had_no_effect() => {
                Outcome::NoEffect(error.message().to_owned(), self.now())
            }
            Err(error) => Outcome::Unknown(error.message().to_owned()),
        };
        (index, result)
    }

    fn now(&self) -> Moment {
        Moment { order: self.events.replace(self.events.get() + 1), at: world().now() }
    }

    /// Lets the search tell which inputs have behaved differently.
    fn observe_patterns(&self) {
        let mut previous = 0;
        for call in self.calls.borrow().iter() {
            let text = describe_outcome(call).replace(char::is_numeric, "");
            observer().update(|run| run.patterns.insert(derive(previous, &text)));
            previous = derive(0, &text);
        }
    }
}

impl<Op: Debug, R: Debug> Debug for History<'_, Op, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut list = f.debug_list();
        for call in self.calls.borrow().iter() {
            list.entry(&format_args!("client {}: {}", call.client, describe_outcome(call)));
        }
        list.finish()
    }
}

#[test]
fn operations_are_grouped_without_numbers_and_strings() {
    assert_eq!(
        variant(&(7, Some("A \"B\" \\"), 'C', '"', [Ok::<_, ()>(-1.5), Ok(2.0)])),
        "Some Ok"
    );
    assert_eq!(variant(&(1, true)), "true");
    assert_eq!(variant(&"Put"), "");
}
