//! Injects one fault of chaos into one host, program or pod.

use std::collections::BTreeMap;
use std::time::Duration;

use harness_sim::io_events::{IoEvent, Operation};

use crate::hosts::TEST_HOST;
use crate::unit::Unit;
use crate::{Chaos, Sim, Target};

pub(crate) type Undo = Box<dyn FnOnce()>;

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

    /// `strength(n)` returns a number below `n`. Without a `request`, lost replies come from all hosts.
    pub fn inject(
        self,
        sim: Sim,
        kind: Chaos,
        request: Option<Request>,
        mut strength: impl FnMut(u64) -> u64,
    ) -> Undo {
        let sim = Sim { is_detail: true, ..sim };
        let Victim { host, programs, is_pod } = self;
        let network = if is_pod { programs.clone() } else { Target::from(&host) };
        let delay = Duration::from_millis(1 + strength(1000));
        let fault = match kind {
            Chaos::Kill => {
                sim.kill(&programs);
                // A pod's kubelet restarts it.
                return Box::new(move || _ = (!is_pod).then(|| sim.start_killed(&programs)));
            }
            Chaos::Pause => {
                sim.pause(&programs);
                return Box::new(move || sim.resume(programs));
            }
            Chaos::PowerLoss => {
                sim.power_off(&host);
                return Box::new(move || sim.power_on(host));
            }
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
