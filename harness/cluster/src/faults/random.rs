//! Random faults, drawn from the seed.
//!
//! Most tests take milliseconds, so the first fault does not wait for a gap. It starts at once, or at one of the
//! target's calls.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::abortable;
use harness_env::Rng;
use harness_sim::io_events::IoEvent;
use send_wrapper::SendWrapper;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::active::Undo;
use super::victim::{Injection, Request, Victim};
use crate::hosts::machines::machines;
use crate::hosts::target::Target;
use crate::model::kinds::{Action, Chaos};
use crate::state::report::{EntryId, report};
use crate::state::{self, config, world};

const GAP: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(10);
/// The share of first faults that start at once. Nothing else reaches a target that makes no call.
const IMMEDIATE: f64 = 0.2;
/// Half of the faults are shorter than typical lease and election timeouts, and half can outlast them.
const SHORT: Range<Duration> = Duration::from_millis(100)..Duration::from_secs(5);
const LONG: Range<Duration> = Duration::from_secs(5)..Duration::from_secs(45);

#[derive(Default)]
pub(crate) struct RandomChaos {
    /// The number of `chaos` calls so far, which keys their random streams.
    calls: Cell<u64>,
    waiters: RefCell<Vec<Waiter>>,
    /// The entries of the faults so far.
    injected: RefCell<Vec<EntryId>>,
}

pub(crate) fn random_chaos() -> Rc<RandomChaos> {
    state::get()
}

/// Chaos that is waiting for a call.
struct Waiter {
    programs: Target,
    needs_request: bool,
    /// The number of such calls that it lets pass.
    skipped: u64,
    sender: oneshot::Sender<Option<Request>>,
}

impl RandomChaos {
    /// Injects one fault after the other, until the returned function is called.
    pub fn start(&self, entry: EntryId, target: Target, kinds: Vec<Chaos>) -> Undo {
        let call = self.calls.replace(self.calls.get() + 1);
        let mut rng = world().rng(&format!("chaos {call}"));
        let current: Rc<Cell<Option<Undo>>> = Rc::default();
        let undo = current.clone();
        let (inject_forever, task) = abortable(async move {
            let mut trigger = Some(wait_for_first(&target, &mut rng).await);
            loop {
                if trigger.is_none() {
                    sleep(rng.duration(GAP)).await;
                }
                let request = trigger.take().flatten();
                let Some(injected) = inject(&target, &kinds, request, &mut rng).await else {
                    continue;
                };
                undo.set(Some(injected));
                report().mark_effective(entry);
                let [short, long] = fault_lengths();
                let length = if rng.chance(0.5) { short } else { long };
                sleep(rng.duration(length)).await;
                undo.take().into_iter().for_each(|undo| undo());
            }
        });
        world().spawn(SendWrapper::new(inject_forever.map(|_: Result<(), _>| ())));
        Box::new(move || {
            task.abort();
            current.take().into_iter().for_each(|undo| undo());
        })
    }

    pub fn on_io(&self, event: &IoEvent) {
        let mut waiters = self.waiters.borrow_mut();
        waiters.retain(|waiter| !waiter.sender.is_closed());
        let is_due = |waiter: &mut Waiter| {
            let counts = Victim::of_process(&waiter.programs, event.process).is_some()
                && (!waiter.needs_request || Request::of(event).is_some());
            let is_due = counts && waiter.skipped == 0;
            waiter.skipped = waiter.skipped.saturating_sub(counts.into());
            is_due
        };
        if let Some(index) = waiters.iter_mut().position(is_due) {
            _ = waiters.remove(index).sender.send(Request::of(event));
        }
    }

    /// Returns whether a fault has had an effect, or `None` if there has been no random chaos.
    pub fn has_effect(&self) -> Option<bool> {
        let has_effect = || self.injected.borrow().iter().any(|entry| report().has_effect(*entry));
        (self.calls.get() > 0).then(has_effect)
    }
}

/// Returns the request at which the first fault starts, if that is its moment.
async fn wait_for_first(target: &Target, rng: &mut Rng) -> Option<Request> {
    if rng.chance(IMMEDIATE) {
        return None;
    }
    // A third of the draws skip no call, half at most one, and a tenth more than 17.
    let skipped = 2_000_000 / (1 + rng.below(1_000_000)) - 2;
    timeout(rng.duration(GAP), next_call(target.clone(), false, skipped)).await.ok()?
}

fn fault_lengths() -> [Range<Duration>; 2] {
    let Some(range) = config().fault_durations.clone() else { return [SHORT, LONG] };
    let (start, end) = range.into_inner();
    let middle = start + (end - start) / 9;
    [start..middle, middle..end]
}

/// `request` is one that has just been sent or received.
async fn inject(
    target: &Target,
    kinds: &[Chaos],
    request: Option<Request>,
    rng: &mut Rng,
) -> Option<Undo> {
    let hosts = target.hosts();
    let (host, &kind) = rng.pick(&hosts).zip(rng.pick(kinds))?;
    let victims = Victim::all_on(target, host);
    let victim = if victims.len() > 1 && victims.iter().any(|victim| victim.is_pod) {
        rng.pick(&victims)?.clone()
    } else {
        // The selected programs of one host fail together.
        let programs = Vec::from_iter(victims.iter().map(|victim| &victim.programs)).into();
        Victim { programs, ..victims.first()?.clone() }
    };
    let request = match kind {
        Chaos::LostReply | Chaos::ConnectionReset if request.is_none() => {
            Some(timeout(GAP.end, next_call(victim.programs.clone(), true, 0)).await.ok()??)
        }
        _ => request,
    };
    let injection = Injection { request, ..draw_parameters(kind, &victim.host, rng) };
    random_chaos().injected.borrow_mut().push(report().next_entry());
    Some(victim.inject(injection))
}

fn draw_parameters(kind: Chaos, host: &str, rng: &mut Rng) -> Injection {
    let actions = kind.actions();
    let mut injection = Injection::at_full_strength(actions[0]);
    // Every kind draws this. Changing the draws would change the faults of users' seeds.
    injection.delay = Duration::from_millis(1 + rng.below(1000));
    match kind {
        Chaos::PacketLoss => injection.loss_rate = (1 + rng.below(50)) as f64 / 100.0,
        Chaos::ClockSkew => {
            let seconds = (rng.below(60_001) as f64 - 30_000.0) / 1000.0;
            injection.action = if seconds < 0.0 { Action::ClockBack } else { Action::ClockForward };
            injection.skew_seconds = seconds.abs();
        }
        Chaos::PartialPartition => {
            let mut others = machines().names();
            others.retain(|other| other != host);
            let peer = others.get(rng.below(others.len().max(1) as u64) as usize);
            injection.peer = Some(peer.map_or(host, String::as_str).into());
            injection.action = actions[rng.below(actions.len() as u64) as usize];
        }
        _ => {}
    }
    injection
}

async fn next_call(programs: Target, needs_request: bool, skipped: u64) -> Option<Request> {
    let (sender, request) = oneshot::channel();
    random_chaos().waiters.borrow_mut().push(Waiter { programs, needs_request, skipped, sender });
    request.await.ok()?
}
