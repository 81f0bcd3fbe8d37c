//! Watches the threads of real programs: it counts their visits of points, records them, and starts the stalls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use harness_sim::ProcessId;
use harness_vtime::{Author, Child, Mechanism, Verdict, Visit, Watcher};

use super::{FaultIndex, Injector, after, injector};
use crate::faults::victim::Injection;
use crate::model::kinds::Action;
use crate::model::schedule::{Call, Ending, Moment};
use crate::search::shared::counter::Counter;
use crate::search::shared::stalls::{Rivals, Stalls, Visited, rank};
use crate::servers::programs::recipe::is_recipe;
use crate::state::report::report;
use crate::state::{self, config};
use harness_wire::show;

/// A visit costs as much as three system calls, so a busy point is watched only this often, in own and in other code.
const VISITS_MAX: [u32; 2] = [64, 16];
const STOCK_COST: u32 = 5;
/// The time in which a rival does what it can without waiting.
const RIVAL_TIME: Duration = Duration::from_millis(1);
const LINE_MAX: usize = 200;
const RECORDS_MAX: usize = 20_000;
/// A report names this many of the points that other threads pass during a stall.
const OVERTAKERS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Visits {
    /// By the victim and the point.
    counts: Counter<(String, String)>,
    records: Vec<Visited>,
    stalls: Stalls,
    /// The points that were reported during the latest stall of each victim.
    overtakers: BTreeMap<String, Vec<String>>,
}

impl Visits {
    pub fn finish(self) -> Stalls {
        Stalls { points: rank(&self.records), ..self.stalls }
    }
}

/// Looks at a program that has no watcher. Returns whether it has got one.
pub(crate) fn attend(process: ProcessId, child: &mut Child) -> bool {
    let is_watched = config().watches_threads();
    let Some(injector) =
        injector().filter(|it| is_watched || (it.records_points && it.faults.is_empty()))
    else {
        return false;
    };
    let Some(exposure) = injector.stall_exposures(process).pop() else { return false };
    // The threads of our recipes get only the runs that no other fault wants.
    let is_stock = is_recipe(&exposure.victim.host);
    let rivals =
        if child.has_had_threads() && !is_stock { Rivals::Threads } else { Rivals::Processes };
    let known = injector.visits.borrow().stalls.rivals;
    injector.visits.borrow_mut().stalls.rivals = rivals.max(known);
    if is_watched {
        child.watch(Box::new(Watch {
            process,
            victim: exposure.victim.name(),
            is_stock,
            stalled: None,
        }));
    }
    is_watched
}

struct Watch {
    process: ProcessId,
    victim: String,
    is_stock: bool,
    /// A stall that waits for a rival, with its thread and its lock.
    stalled: Option<(FaultIndex, u64, u64)>,
}

impl Watch {
    /// Returns the stalls at a point that have not started, each with the number of its visit.
    fn pending<'a>(
        &'a self,
        injector: &'a Injector,
        point: &'a str,
    ) -> impl Iterator<Item = (FaultIndex, u32)> {
        injector.indexed().filter_map(move |(index, scheduled)| {
            let Moment::Call(nth, Call::Point(own)) = &scheduled.fault.moment else { return None };
            (own == point && scheduled.fault.victim == self.victim && !scheduled.has_started())
                .then_some((index, *nth))
        })
    }

    fn record(&self, injector: &Injector, visit: &Visit<'_>, nth: u32) {
        let visits = &mut *injector.visits.borrow_mut();
        let (kind, cost) = match (visit.mechanism, visit.author) {
            (Mechanism::Call, _) => ("system calls", 2),
            (mechanism, author) => (
                if mechanism == Mechanism::Python {
                    "calls and loops of Python"
                } else {
                    "locks and atomics"
                },
                [0, 2, 5][author as usize] + u32::from(visit.is_atomic),
            ),
        };
        visits.stalls.kinds.entry(self.victim.clone()).or_default().insert(kind.to_owned());
        if visits.records.len() < RECORDS_MAX {
            let Visit { site, thread, object, turn, .. } = *visit;
            let moment = Moment::Call(nth, Call::Point(visit.point.to_owned()));
            let is_call = visit.mechanism == Mechanism::Call;
            visits.records.push(Visited {
                victim: self.victim.clone(),
                moment,
                at: injector.now(),
                cost: cost + if self.is_stock { STOCK_COST } else { 0 },
                is_call,
                site,
                thread,
                object,
                turn,
            });
        }
    }

    fn note_overtaker(&self, injector: &Injector, visit: &Visit<'_>) {
        let mut stalls = injector.faults.iter().filter(|it| it.fault.action == Action::Stall);
        let is_stalled =
            stalls.any(|it| it.fault.victim == self.victim && it.has_started() && !it.has_ended());
        let mut visits = injector.visits.borrow_mut();
        let known = visits.overtakers.entry(self.victim.clone()).or_default();
        if is_stalled && known.len() < OVERTAKERS_MAX && !known.iter().any(|it| it == visit.point) {
            known.push(visit.point.to_owned());
            report()
                .detail(format!("another thread of {} passes its {}", self.victim, visit.point));
        }
    }
}

impl Watcher for Watch {
    fn wants(&self, point: &str) -> bool {
        let injector = state::get::<Injector>();
        injector.records_points
            || config().detail.has_report
            || injector.faults.iter().any(|it| it.fault.ending == Ending::AfterRival)
            || self.pending(&injector, point).next().is_some()
    }

    fn visit(&mut self, visit: &Visit<'_>) -> Verdict {
        let injector = state::get::<Injector>();
        let nth =
            injector.visits.borrow_mut().counts.next((self.victim.clone(), visit.point.to_owned()))
                + 1;
        let is_rival = |(_, thread, object): &mut (_, u64, u64)| {
            *thread != visit.thread && *object == visit.object
        };
        if let Some((index, ..)) = self.stalled.take_if(is_rival) {
            after(RIVAL_TIME, move |injector| injector.end_if(index, |_| true));
        }
        let due = self.pending(&injector, visit.point).find(|(_, own)| *own == nth);
        if let Some((index, _)) = due {
            let is_over = Arc::new(AtomicBool::new(false));
            let injection = Injection {
                is_over: Some(is_over.clone()),
                ..Injection::at_full_strength(Action::Stall)
            };
            injector.begin(index, &injector.stall_exposures(self.process), injection);
            if injector.get(index).has_started() {
                injector.visits.borrow_mut().overtakers.remove(&self.victim);
                let awaits_rival = injector.get(index).fault.ending == Ending::AfterRival;
                self.stalled = awaits_rival.then_some((index, visit.thread, visit.object));
                return Verdict::Stall(is_over);
            }
        }
        if injector.records_points
            && visit.has_rivals
            && !injector.stall_exposures(self.process).is_empty()
        {
            self.record(&injector, visit, nth);
        }
        if config().detail.has_report
            && visit.author != Author::Runtime
            && visit.mechanism != Mechanism::Call
        {
            self.note_overtaker(&injector, visit);
        }
        // Python's memory depends on this answer, so what the run records must not decide it.
        let is_needed = nth < VISITS_MAX[usize::from(visit.author != Author::Own)]
            || self.pending(&injector, visit.point).any(|(_, own)| own > nth);
        if is_needed { Verdict::Pass } else { Verdict::Forget }
    }

    fn stalled(&mut self, stack: &dyn Fn() -> Vec<String>) {
        if config().detail.has_report {
            stack()
                .into_iter()
                .for_each(|line| report().detail(format!("  in {}", show(&line, LINE_MAX))));
        }
    }
}
