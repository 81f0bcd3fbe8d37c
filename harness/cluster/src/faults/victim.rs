//! Injects one fault of chaos into one host, program or pod.

use std::collections::BTreeMap;
use std::time::Duration;

use harness_sim::Exit;
use harness_sim::io_events::{IoEvent, Operation};

use crate::hosts::TEST_HOST;
use crate::unit::Unit;
use crate::{Chaos, Sim, Target};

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

    /// `strength(n)` returns a number below `n`. Without a `request`, lost replies come from all
    /// hosts. Without a `peer`, `strength` chooses the other side of a partial partition.
    pub fn inject(
        self,
        sim: Sim,
        kind: Chaos,
        request: Option<Request>,
        peer: Option<Target>,
        mut strength: impl FnMut(u64) -> u64,
    ) -> Undo {
        let sim = Sim { is_detail: true, ..sim };
        sim.state().messages.borrow_mut().mark_fault(sim.elapsed());
        let network = self.network();
        let Victim { host, programs, .. } = self;
        let delay = Duration::from_millis(1 + strength(1000));
        let fault = match kind {
            Chaos::Kill => return sim.kill_for_a_while(programs),
            Chaos::Terminate => return sim.terminate_for_a_while(programs, GRACE),
            Chaos::Pause => return sim.pause_for_a_while(programs),
            Chaos::PowerLoss => return sim.power_off_for_a_while(host),
            Chaos::LostReply => {
                let Request { client, server } =
                    request.unwrap_or(Request { client: network, server: sim.all_hosts() });
                let partition = sim.partition_one_way(&server, &client);
                return Box::new(move || {
                    // Otherwise TCP would retransmit the reply.
                    sim.reset_connections(client, server);
                    partition.end();
                });
            }
            Chaos::Partition => sim.isolate(network),
            Chaos::Latency => sim.latency(network, sim.all_hosts(), delay),
            Chaos::PacketLoss => {
                sim.packet_loss(network, sim.all_hosts(), (1 + strength(50)) as f64 / 100.0)
            }
            Chaos::ClockSkew => sim.clock_skew(host, (strength(60_001) as f64 - 30_000.0) / 1000.0),
            Chaos::SlowDisk => sim.slow_disk(host, delay),
            Chaos::PartialPartition => {
                let peer = peer.unwrap_or_else(|| {
                    let mut others = sim.state().hosts.borrow().clone();
                    others.retain(|other| *other != host);
                    others
                        .get(strength(others.len().max(1) as u64) as usize)
                        .unwrap_or(&host)
                        .into()
                });
                match strength(3) {
                    0 => sim.partition(network, peer),
                    1 => sim.partition_one_way(network, peer),
                    _ => sim.partition_one_way(peer, network),
                }
            }
            Chaos::ConnectionReset => {
                sim.reset_connections(network, sim.all_hosts());
                return Box::new(|| ());
            }
            Chaos::DnsFailure => sim.dns_failure(network),
            Chaos::DuplicateDatagrams => sim.duplicate_datagrams(network),
            Chaos::ReorderDatagrams => sim.reorder_datagrams(network),
            Chaos::FullDisk => {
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
