//! Watches the scheduling points of simulated clients: it records where their tasks meet, and starts the stalls.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use harness_env::host::{BoxFuture, SchedulingPoint};
use harness_sim::ProcessId;

use super::{Injector, injector};
use crate::faults::victim::Injection;
use crate::hosts::units::units;
use crate::model::kinds::Action;
use crate::model::schedule::{Call, Moment};
use crate::search::shared::counter::Counter;
use crate::search::shared::races::{BURST, Races, Visit};
use crate::state;

/// The client of [`Sim::etcd`](crate::Sim::etcd) is not under test.
const OWN_CLIENT: &str = "etcd-client etcdctl";
/// A run records this many visits of each point.
const VISITS_MAX: u32 = 4;
/// A task overlaps others if it comes back within this many visits of its client.
const RECENT_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Tasks {
    /// The visits of each point under chaos, by its client, and those at which a victim could be stalled.
    visits: Counter<(String, String)>,
    stallable: Counter<(String, String)>,
    /// The tasks of each client's latest visits, the latest last.
    recent: BTreeMap<String, VecDeque<String>>,
    pub races: Races,
}

/// Returns what the task has to wait for.
pub(crate) fn visit(
    process: ProcessId,
    visit: SchedulingPoint<'_>,
) -> Option<BoxFuture<'static, ()>> {
    let injector = (state::is_active() && visit.client != OWN_CLIENT).then(injector)??;
    injector.tasks.borrow_mut().races.has_points = true;
    let may_stall = injector.faults.iter().any(|it| it.fault.action == Action::Stall);
    if !(injector.records_points || may_stall) || !injector.has_open_window() {
        return None;
    }
    let fit = |letter: char| {
        if letter.is_alphanumeric() || "-_.".contains(letter) { letter } else { '/' }
    };
    let point = format!("{} in {}", visit.name, String::from_iter(visit.client.chars().map(fit)));
    let exposures = injector.stall_exposures(process);
    let stall = exposures.first().map(|exposure| {
        let victim = exposure.victim.name();
        let earlier = injector.tasks.borrow_mut().stallable.next((victim.clone(), point.clone()));
        injector.trace.borrow_mut().offered.extend(exposure.allowance(Action::Stall));
        (victim, earlier + 1)
    });
    if injector.records_points {
        let client = format!("{} of {}", visit.client, units().label(process));
        let record =
            Visit { client, point: point.clone(), at: injector.now(), stall: stall.clone() };
        injector.tasks.borrow_mut().record(record, visit.task);
    }
    let (victim, nth) = stall?;
    let moment = Moment::Call(nth, Call::Point(point));
    let (index, _) = injector
        .indexed()
        .find(|(_, it)| it.fault.moment == moment && it.fault.victim == victim)?;
    let is_over = Arc::new(AtomicBool::new(false));
    let injection = Injection::at_full_strength(Action::Stall);
    injector.begin(index, &exposures, Injection { is_over: Some(is_over.clone()), ..injection });
    Some(Box::pin(injector.wait_for(is_over)))
}

impl Tasks {
    fn record(&mut self, visit: Visit, task: &str) {
        let recent = self.recent.entry(visit.client.clone()).or_default();
        if recent.back().is_none_or(|last| last != task) {
            if recent.iter().any(|earlier| earlier == task) {
                let bursts = self.races.bursts.entry(visit.client.clone()).or_default();
                let is_new = bursts.last().is_none_or(|last| *last + BURST < visit.at);
                bursts.extend(is_new.then_some(visit.at));
            }
            recent.push_back(task.to_owned());
            recent.drain(..recent.len().saturating_sub(RECENT_MAX));
        }
        if self.visits.next((visit.client.clone(), visit.point.clone())) < VISITS_MAX {
            self.races.visits.push(visit);
        }
    }
}

impl Injector {
    /// Waits until the end of a fault has set this flag.
    fn wait_for(&self, is_over: Arc<AtomicBool>) -> impl Future<Output = ()> + use<> {
        let mut ends = self.ends.subscribe();
        async move { _ = ends.wait_for(|()| is_over.load(Ordering::Relaxed)).await }
    }
}
