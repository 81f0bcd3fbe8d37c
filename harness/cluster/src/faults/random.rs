//! Random faults, drawn from the seed.
//!
//! Most tests take milliseconds, so the first fault does not wait for a gap. It starts at once, or at one of the
//! target's calls.

use std::cell::{Cell, OnceCell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::abortable;
use harness_env::Rng;
use send_wrapper::SendWrapper;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::active::{Undo, faults};
use super::messages::Sent;
use super::operations::operations;
use super::victim::{Injection, Request, Victim};
use crate::hosts::machines::machines;
use crate::hosts::target::Target;
use crate::model::kinds::{Action, Chaos};
use crate::state::conversations::conversations;
use crate::state::report::{EntryId, report};
use crate::state::transfer::Transfer;
use crate::state::{self, config, world};

const GAP: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(10);
/// The share of first faults that start at once. Nothing else reaches a target that makes no call.
const IMMEDIATE: f64 = 0.2;
/// Half of the faults are shorter than typical lease and election timeouts, and half can outlast them.
const SHORT: Range<Duration> = Duration::from_millis(100)..Duration::from_secs(5);
const LONG: Range<Duration> = Duration::from_secs(5)..Duration::from_secs(45);

/// Learns what random chaos sees and does.
pub(crate) trait Witness {
    fn on_call(&self, transfer: &Transfer);
    /// Returns what has to be called at the end of the fault.
    fn on_fault(self: Rc<Self>, victim: &Victim, injection: &Injection) -> Undo;
    fn on_operation(&self, name: &str);
}

#[derive(Default)]
pub(crate) struct RandomChaos {
    pub witness: OnceCell<Rc<dyn Witness>>,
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
    /// Its `chaos` call, if it has one.
    chaos: Option<EntryId>,
    programs: Target,
    need: Need,
    /// The number of such calls that it lets pass.
    skipped: u64,
    sender: oneshot::Sender<Trigger>,
    act: Option<Act>,
}

/// Starts a fault within the call that triggers it, which is the last chance to change that call's message.
type Act = Box<dyn FnOnce(Trigger)>;

#[derive(Clone, Copy)]
enum Need {
    AnyCall,
    Request,
    /// One that this action fits. The programs can also be its receiver.
    Message(Action),
}

/// What a fault can use of the call at which it starts.
#[derive(Default)]
struct Trigger {
    request: Option<Request>,
    message: Option<Sent>,
    is_at_call: bool,
}

impl RandomChaos {
    /// Begins an operation like a first fault.
    pub fn place_operation(&self, name: &str) {
        let (name, mut rng) = (name.to_owned(), world().rng(&format!("operation {name}")));
        world().spawn(SendWrapper::new(async move {
            wait_for_first(None, &Target::all_hosts(), &mut rng).await;
            if let Some(witness) = random_chaos().witness.get()
                && operations().waiting().contains(&name)
            {
                witness.on_operation(&name);
            }
            operations().begin(&name);
        }));
    }

    /// Injects one fault after the other, until the returned function is called.
    pub fn start(&self, entry: EntryId, target: Target, mut kinds: Vec<Chaos>) -> Undo {
        // A program has to know at its start that it may stall, and only a schedule says so.
        kinds.retain(|kind| *kind != Chaos::Stall);
        let call = self.calls.replace(self.calls.get() + 1);
        let mut rng = world().rng(&format!("chaos {call}"));
        let current: Rc<Cell<Option<Undo>>> = Rc::default();
        let undo = current.clone();
        let (inject_forever, task) = abortable(async move {
            let mut trigger = Some(wait_for_first(Some(entry), &target, &mut rng).await);
            loop {
                if trigger.is_none() {
                    sleep(rng.duration(GAP)).await;
                }
                let mut trigger = trigger.take().unwrap_or_default();
                while faults().is_narrowed(entry) && !trigger.is_at_call {
                    trigger =
                        next_call(Some(entry), target.clone(), (Need::AnyCall, None), 0, GAP.end)
                            .await
                            .unwrap_or_default();
                }
                if inject(entry, &target, &kinds, trigger, &mut rng, undo.clone()).await.is_none() {
                    continue;
                }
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

    pub fn on_io(&self, transfer: &Transfer) {
        let is_waiting = |waiter: &Waiter| {
            !waiter.sender.is_closed() && waiter.chaos.is_none_or(|chaos| faults().lasts(chaos))
        };
        self.waiters.borrow_mut().retain(is_waiting);
        if !self.waiters.borrow().is_empty() || self.witness.get().is_some() {
            self.offer(transfer);
            transfer.streams().for_each(|stream| self.offer(&stream));
        }
    }

    fn offer(&self, transfer: &Transfer) {
        self.witness.get().inspect(|witness| witness.on_call(transfer));
        let (event, message) = (&transfer.event, Sent::of(transfer));
        let is_due = |waiter: &mut Waiter| {
            let is_victim = |process| Victim::of_process(&waiter.programs, process).is_some();
            let counts = match waiter.need {
                Need::AnyCall | Need::Request if transfer.is_one_stream => false,
                Need::AnyCall => is_victim(event.process),
                Need::Request => is_victim(event.process) && Request::of(event).is_some(),
                Need::Message(action) => message.is_some_and(|sent| {
                    sent.allows(action) && sent.processes.into_iter().any(is_victim)
                }),
            };
            let counts =
                counts && waiter.chaos.is_none_or(|it| faults().aims_at(it, Some(transfer)));
            let is_due = counts && waiter.skipped == 0;
            waiter.skipped = waiter.skipped.saturating_sub(counts.into());
            is_due
        };
        let Some(index) = self.waiters.borrow_mut().iter_mut().position(is_due) else { return };
        let Waiter { sender, act, .. } = self.waiters.borrow_mut().remove(index);
        let mut trigger = Trigger { request: Request::of(event), message, is_at_call: true };
        if let Some(act) = act {
            act(std::mem::take(&mut trigger));
        }
        _ = sender.send(trigger);
    }

    /// Returns whether a fault has had an effect, or `None` if there has been no random chaos.
    pub fn has_effect(&self) -> Option<bool> {
        let has_effect = || self.injected.borrow().iter().any(|entry| report().has_effect(*entry));
        (self.calls.get() > 0).then(has_effect)
    }
}

async fn wait_for_first(chaos: Option<EntryId>, target: &Target, rng: &mut Rng) -> Trigger {
    if rng.chance(IMMEDIATE) {
        return Trigger::default();
    }
    // A third of the draws skip no call, half at most one, and a tenth more than 17.
    let skipped = 2_000_000 / (1 + rng.below(1_000_000)) - 2;
    next_call(chaos, target.clone(), (Need::AnyCall, None), skipped, rng.duration(GAP))
        .await
        .unwrap_or_default()
}

fn fault_lengths() -> [Range<Duration>; 2] {
    let Some(range) = config().fault_durations.clone() else { return [SHORT, LONG] };
    let (start, end) = range.into_inner();
    let middle = start + (end - start) / 9;
    [start..middle, middle..end]
}

/// Puts the end of the fault into `undo`. Returns `None` if no fault has started.
async fn inject(
    chaos: EntryId,
    target: &Target,
    kinds: &[Chaos],
    trigger: Trigger,
    rng: &mut Rng,
    undo: Rc<Cell<Option<Undo>>>,
) -> Option<()> {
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
    let mut injection = draw_parameters(kind, &victim.host, rng);
    let (action, programs) = (injection.action, victim.programs.clone());
    let begin = move |trigger: Trigger| {
        (injection.request, injection.message) = (trigger.request, trigger.message);
        random_chaos().injected.borrow_mut().push(report().next_entry());
        let witness = random_chaos().witness.get().cloned();
        let noted = witness.map(|witness| witness.on_fault(&victim, &injection));
        let end = victim.inject(injection);
        undo.set(Some(Box::new(move || noted.into_iter().chain([end]).for_each(|undo| undo()))));
        report().mark_effective(chaos);
    };
    let wait = |need| next_call(Some(chaos), programs, need, 0, GAP.end);
    match kind {
        Chaos::LostReply | Chaos::ConnectionReset if trigger.request.is_none() => {
            begin(wait((Need::Request, None)).await?);
        }
        _ if action.traits().needs_message
            && !trigger.message.is_some_and(|it| it.allows(action)) =>
        {
            wait((Need::Message(action), Some(Box::new(begin)))).await?;
        }
        _ => begin(trigger),
    }
    Some(())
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
            injection.peer = Some(peer.map_or(host, String::as_str).to_owned());
            injection.action = actions[rng.below(actions.len() as u64) as usize];
        }
        // Few calls wait for a window update.
        Chaos::HeldMessage if conversations().has_streams() && rng.chance(0.5) => {
            injection.action = Action::HoldStream;
        }
        Chaos::DatabaseError | Chaos::HttpError | Chaos::GoAway | Chaos::StreamReset => {
            injection.action = *rng.pick(actions).expect("a kind has actions");
        }
        _ => {}
    }
    injection
}

async fn next_call(
    chaos: Option<EntryId>,
    programs: Target,
    (need, act): (Need, Option<Act>),
    skipped: u64,
    limit: Duration,
) -> Option<Trigger> {
    let (sender, trigger) = oneshot::channel();
    random_chaos().waiters.borrow_mut().push(Waiter {
        chaos,
        programs,
        need,
        skipped,
        sender,
        act,
    });
    timeout(limit, trigger).await.ok()?.ok()
}
