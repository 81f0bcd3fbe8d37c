//! Injects one fault of chaos into one host, program or pod.

use std::collections::BTreeMap;
use std::time::Duration;

use harness_sim::Exit;
use harness_sim::io_events::{IoEvent, Operation};

use crate::hosts::TEST_HOST;
use crate::unit::Unit;
use crate::{Sim, Target};

pub(crate) type Undo = Box<dyn FnOnce()>;

/// The default of Kubernetes.
const GRACE: Duration = Duration::from_secs(30);

/// The part of a target that one fault hits.
#[derive(Clone)]
pub(crate) struct Victim {
    pub host: String,
    pub programs: Target,
    pub is_pod: bool,
}

/// A request that is on its way or being handled.
pub(crate) struct Request {
    pub client: Target,
    pub server: Target,
}

/// A kind of [`Chaos`](crate::Chaos) with its parameters. Random chaos draws them, and a search fixes them.
pub(crate) enum Injected {
    Kill,
    Terminate,
    Pause,
    PowerLoss,
    Partition,
    /// Without a request, the replies of all hosts get lost.
    LostReply(Option<Request>),
    Latency(Duration),
    PacketLoss {
        rate: f64,
    },
    ClockSkew {
        seconds: f64,
    },
    SlowDisk(Duration),
    PartialPartition(Target, Direction),
    ConnectionReset,
    DnsFailure,
    DuplicateDatagrams,
    ReorderDatagrams,
    FullDisk,
}

/// The packets that a partial partition drops, as seen from its victim.
#[derive(Clone, Copy)]
pub(crate) enum Direction {
    Both,
    Outgoing,
    Incoming,
}

impl Victim {
    /// Returns the victim that contains `unit`, which `target` has to cover.
    fn of(sim: Sim, target: &Target, unit: &Unit) -> Self {
        match target.covers_host(sim, &unit.host) {
            true => Victim::host(&unit.host),
            false => Victim {
                host: unit.host.clone(),
                programs: Target::of(unit),
                is_pod: unit.pod.is_some(),
            },
        }
    }

    /// Returns the victim that contains a process, if `target` covers it.
    pub fn of_process(sim: Sim, target: &Target, process: usize) -> Option<Self> {
        match sim.unit_of(process) {
            Some(unit) => target.covers(sim, &unit).then(|| Victim::of(sim, target, &unit)),
            None => target.covers_host(sim, TEST_HOST).then(|| Victim::host(TEST_HOST)),
        }
    }

    fn host(host: &str) -> Self {
        Victim { host: host.to_owned(), programs: host.into(), is_pod: false }
    }

    /// Returns the victims on one of the target's hosts.
    pub fn all_on(sim: Sim, target: &Target, host: &str) -> Vec<Victim> {
        if target.covers_host(sim, host) {
            return vec![Victim::host(host)];
        }
        let units = sim.units_of(target).into_iter().filter(|unit| unit.host == host);
        let by_label = units.map(|unit| (unit.label(), Victim::of(sim, target, &unit)));
        BTreeMap::from_iter(by_label).into_values().collect()
    }

    /// Returns what a network fault applies to.
    pub fn network(&self) -> Target {
        if self.is_pod { self.programs.clone() } else { Target::from(&self.host) }
    }

    pub fn inject(self, sim: Sim, injected: Injected) -> Undo {
        let sim = Sim { is_detail: true, ..sim };
        sim.state().messages.borrow_mut().mark_fault(sim.elapsed());
        let network = self.network();
        let Victim { host, programs, .. } = self;
        let fault = match injected {
            Injected::Kill => return sim.kill_for_a_while(programs),
            Injected::Terminate => return sim.terminate_for_a_while(programs, GRACE),
            Injected::Pause => return sim.pause_for_a_while(programs),
            Injected::PowerLoss => return sim.power_off_for_a_while(host),
            Injected::LostReply(request) => {
                let Request { client, server } =
                    request.unwrap_or(Request { client: network, server: sim.all_hosts() });
                let partition = sim.partition_one_way(&server, &client);
                return Box::new(move || {
                    // Otherwise TCP would retransmit the reply.
                    sim.reset_connections(client, server);
                    partition.end();
                });
            }
            Injected::Partition => sim.isolate(network),
            Injected::Latency(delay) => sim.latency(network, sim.all_hosts(), delay),
            Injected::PacketLoss { rate } => sim.packet_loss(network, sim.all_hosts(), rate),
            Injected::ClockSkew { seconds } => sim.clock_skew(host, seconds),
            Injected::SlowDisk(delay) => sim.slow_disk(host, delay),
            Injected::PartialPartition(peer, direction) => match direction {
                Direction::Both => sim.partition(network, peer),
                Direction::Outgoing => sim.partition_one_way(network, peer),
                Direction::Incoming => sim.partition_one_way(peer, network),
            },
            Injected::ConnectionReset => {
                sim.reset_connections(network, sim.all_hosts());
                return Box::new(|| ());
            }
            Injected::DnsFailure => sim.dns_failure(network),
            Injected::DuplicateDatagrams => sim.duplicate_datagrams(network),
            Injected::ReorderDatagrams => sim.reorder_datagrams(network),
            Injected::FullDisk => {
                let fault = sim.full_disk(&host);
                return Box::new(move || {
                    fault.end();
                    // A simulated server such as etcd exits when it cannot write.
                    for unit in sim.units_of(&host.into()) {
                        let process = unit.process();
                        if matches!(process.exit(), Some(Exit::Returned(Err(_))))
                            && !sim.runs_user_code(process.id)
                        {
                            sim.relaunch(&unit);
                        }
                    }
                });
            }
        };
        Box::new(move || fault.end())
    }
}

impl Request {
    /// Returns the request that a client has just written or a server has just read.
    pub fn of(sim: Sim, event: &IoEvent) -> Option<Request> {
        let message = event.message.as_ref()?;
        let target = |id| sim.unit_of(id).map_or(TEST_HOST.into(), |unit| Target::of(&unit));
        match (event.operation, message.is_client) {
            (Operation::Write, true) => {
                Some(Request { client: target(event.process), server: target(message.peer) })
            }
            (Operation::Read, false) => {
                Some(Request { client: target(message.peer), server: target(event.process) })
            }
            _ => None,
        }
    }
}
