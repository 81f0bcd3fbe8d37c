//! Injects one fault of chaos into one host, program, pod or zone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use harness_sim::ProcessId;
use harness_sim::io_events::{IoEvent, Operation};

use super::active::{ActiveFault, Undo, faults};
use super::messages::Sent;
use super::operations::operations;
use super::{datagrams, machine, network, process};
use crate::hosts::target::Target;
use crate::hosts::unit::Unit;
use crate::hosts::units::units;
use crate::hosts::user_code::user_code;
use crate::model::kinds::{Action, SKEW_SECONDS};
use crate::model::naming::TEST_HOST;
use crate::state::disturbance::Lasting;
use crate::state::report::{Effect, Shown, report};
use crate::state::timeline::timeline;
use crate::state::world;

/// The faults of chaos differ for each seed, so snapshots leave them out.
const SHOWN: Shown = Shown::OnFailure;

/// The part of a target that one fault hits.
#[derive(Clone)]
pub(crate) struct Victim {
    /// For a zone, its first host.
    pub host: String,
    pub programs: Target,
    pub is_pod: bool,
    pub is_zone: bool,
}

/// A request that is on its way or being handled.
pub(crate) struct Request {
    pub client: Target,
    pub server: Target,
}

/// An action with its parameters. Each action reads only those that apply to it.
pub(crate) struct Injection {
    pub action: Action,
    /// The other side of a partial partition, or the name of an operation.
    pub peer: Option<String>,
    /// The request whose reply gets lost. Without one, the replies of all hosts do.
    pub request: Option<Request>,
    /// The message of an action that needs one.
    pub message: Option<Sent>,
    /// The flag for which a stalled thread waits.
    pub is_over: Option<Arc<AtomicBool>>,
    pub delay: Duration,
    pub loss_rate: f64,
    pub skew_seconds: f64,
}

impl Injection {
    /// A search injects each action like this. Random chaos draws weaker parameters.
    pub fn at_full_strength(action: Action) -> Self {
        Injection {
            action,
            peer: None,
            request: None,
            message: None,
            is_over: None,
            delay: Duration::from_secs(1),
            loss_rate: 0.5,
            skew_seconds: SKEW_SECONDS,
        }
    }
}

impl Victim {
    /// Returns the victim that contains `unit`, which `target` has to cover.
    fn of(target: &Target, unit: &Unit) -> Self {
        if target.covers_host(&unit.host) {
            return Victim::host(&unit.host);
        }
        Victim {
            programs: Target::of(unit),
            is_pod: unit.pod.is_some(),
            ..Victim::host(&unit.host)
        }
    }

    /// Returns the victim that contains a process, if `target` covers it.
    pub fn of_process(target: &Target, process: ProcessId) -> Option<Self> {
        match units().of(process) {
            Some(unit) => target.covers(&unit).then(|| Victim::of(target, &unit)),
            None => target.covers_host(TEST_HOST).then(|| Victim::host(TEST_HOST)),
        }
    }

    fn host(host: &str) -> Self {
        Victim { host: host.to_owned(), programs: host.into(), is_pod: false, is_zone: false }
    }

    pub fn zone(zone: Target) -> Self {
        let first = Victim::host(&zone.hosts()[0]);
        Victim { programs: zone, is_zone: true, ..first }
    }

    /// Returns what a power loss applies to.
    fn machines(&self) -> Target {
        if self.is_zone { self.programs.clone() } else { Target::from(&self.host) }
    }

    /// Returns the victims on one of the target's hosts.
    pub fn all_on(target: &Target, host: &str) -> Vec<Victim> {
        if target.covers_host(host) {
            return vec![Victim::host(host)];
        }
        let units = target.units().into_iter().filter(|unit| unit.host == host);
        let by_label = units.map(|unit| (unit.label(), Victim::of(target, &unit)));
        BTreeMap::from_iter(by_label).into_values().collect()
    }

    /// Returns its name in a schedule.
    pub fn name(&self) -> String {
        self.programs.to_string()
    }

    /// Returns what a network fault applies to.
    pub fn network(&self) -> Target {
        if self.is_pod { self.programs.clone() } else { self.machines() }
    }

    pub fn inject(self, injection: Injection) -> Undo {
        timeline().mark_fault();
        let lasting = Vec::from_iter(
            self.machines().hosts().iter().map(|it| Lasting::begin(Some(world().ip(it)))),
        );
        let undo = self.begin(injection);
        Box::new(move || {
            drop(lasting);
            undo();
        })
    }

    fn begin(self, injection: Injection) -> Undo {
        let Injection { action, peer, request, message, is_over, delay, loss_rate, skew_seconds } =
            injection;
        let name = || peer.clone().expect("its action has a peer");
        let peer = || Target::from(name());
        let (own, machines) = (self.network(), self.machines());
        let Victim { host, programs, .. } = self;
        let fault = match action {
            Action::Kill => return process::kill_for_a_while(SHOWN, programs),
            Action::Terminate => {
                return process::terminate_for_a_while(SHOWN, programs, process::GRACE);
            }
            Action::Pause => return process::pause_for_a_while(SHOWN, programs),
            Action::PowerOff => return process::power_off_for_a_while(SHOWN, machines),
            Action::Stall => return stall(&programs, is_over.expect("it starts at a point")),
            Action::Move => return process::move_for_a_while(SHOWN, programs, &host),
            Action::FailOver => {
                let entry = report().log(SHOWN, format!("fail over {host}"), Effect::Known(false));
                if (faults().fail_over)(&host) {
                    report().mark_effective(entry);
                }
                return Box::new(|| ());
            }
            Action::Begin => {
                operations().begin(&name());
                return Box::new(|| ());
            }
            Action::LoseReply => {
                let any = Request { client: own, server: Target::all_hosts() };
                return lose_reply(request.unwrap_or(any));
            }
            Action::Isolate => network::isolate(SHOWN, own),
            Action::DelayPackets => network::latency(SHOWN, own, Target::all_hosts(), delay),
            Action::DropPackets => network::packet_loss(SHOWN, own, Target::all_hosts(), loss_rate),
            Action::ClockForward => machine::clock_skew(SHOWN, host.into(), skew_seconds),
            Action::ClockBack => machine::clock_skew(SHOWN, host.into(), -skew_seconds),
            Action::SlowDisk => machine::slow_disk(SHOWN, host.into(), delay),
            Action::Cut => network::partition(SHOWN, own, peer()),
            Action::CutOutgoing => network::partition_one_way(SHOWN, own, peer()),
            Action::CutIncoming => network::partition_one_way(SHOWN, peer(), own),
            Action::Reset => {
                network::reset_connections(SHOWN, &own, &Target::all_hosts());
                return Box::new(|| ());
            }
            Action::FailLookups => network::dns_failure(SHOWN, own),
            Action::Duplicate => datagrams::duplicate(SHOWN, own),
            Action::Reorder => datagrams::reorder(SHOWN, own),
            Action::FillDisk => return break_disk(host.into(), machine::full_disk),
            Action::FailDisk => return break_disk(host.into(), machine::failing_disk),
            Action::Hold
            | Action::HoldStream
            | Action::HoldWindows
            | Action::GoAway
            | Action::Exclude
            | Action::ResetStream
            | Action::CutStream
            | Action::Cancel
            | Action::EndSession
            | Action::RefuseRequest
            | Action::ReplaceResponse => {
                return message.expect("it starts at a message").inject(SHOWN, action);
            }
        };
        Box::new(move || fault.end())
    }
}

fn lose_reply(Request { client, server }: Request) -> Undo {
    let partition = network::partition_one_way(SHOWN, server.clone(), client.clone());
    Box::new(move || {
        // Otherwise TCP would retransmit the reply.
        network::reset_connections(SHOWN, &client, &server);
        partition.end();
    })
}

fn stall(programs: &Target, is_over: Arc<AtomicBool>) -> Undo {
    let entry = report().log(SHOWN, format!("stall a thread of {programs}"), Effect::Known(true));
    Box::new(move || {
        is_over.store(true, Relaxed);
        report().log_end(entry, true);
    })
}

fn break_disk(host: Target, begin: fn(Shown, Target) -> ActiveFault) -> Undo {
    let fault = begin(SHOWN, host.clone());
    Box::new(move || {
        fault.end();
        // A simulated server such as etcd exits when it cannot write.
        for unit in host.units() {
            if unit.has_returned_an_error() && !user_code().runs_in(unit.process().id) {
                units().relaunch(&unit);
            }
        }
    })
}

impl Request {
    /// Returns the request that a client has just written or a server has just read.
    pub fn of(event: &IoEvent) -> Option<Request> {
        let message = event.message.as_ref()?;
        let [client, server] = match (event.operation, message.is_client) {
            (Operation::Write, true) => [event.process, message.peer],
            (Operation::Read, false) => [message.peer, event.process],
            _ => return None,
        }
        .map(|process| units().of(process).map_or(TEST_HOST.into(), |unit| Target::of(&unit)));
        Some(Request { client, server })
    }
}
