//! Estimates how long a run takes.

use harness_report::terminal::{duration, thousands};
use harness_scenario::{Act, End, EntryPoint, Request, SystemKind};

/// The simulated times of a run, if no act lasts longer than its steps require.
pub struct ExpectedTimes(Vec<(f64, f64)>);

impl ExpectedTimes {
    /// The times of a request.
    pub fn of(request: &Request) -> Self {
        let scenario = &request.scenario;
        let last = scenario.acts.iter().position(|act| Some(&act.name) == request.until.as_ref());
        let acts = &scenario.acts[..last.map_or(scenario.acts.len(), |last| last + 1)];
        let stop = request.stop_time().map_or(f64::MAX, |at| scenario.calendar.offset_of(at));
        let times = acts.iter().map(|act| {
            let starts = scenario.calendar.offset_of(act.starts);
            (starts, stop.min(starts + expected_seconds(act)))
        });
        ExpectedTimes(times.collect())
    }

    /// Returns whether the first act has begun at `at`.
    pub fn has_begun(&self, at: f64) -> bool {
        self.0.first().is_some_and(|(starts, _)| *starts < at)
    }

    /// Returns the simulated seconds after `at`, which counts from the scenario's zero.
    pub fn after(&self, at: f64) -> f64 {
        self.0.iter().map(|(starts, ends)| (ends - at.max(*starts)).max(0.0)).sum()
    }
}

fn expected_seconds(act: &Act) -> f64 {
    let last_step = act.steps.last().map_or(0.0, |step| step.at.as_secs_f64());
    match act.end {
        End::At(end) => end.since(act.starts).as_secs_f64(),
        End::Settled { quiet, .. } => last_step + quiet.as_secs_f64(),
    }
}

/// CPU time of a simulated second for each worker and for each service of a bank, and that of a
/// request, in seconds. The benchmark `scaling` measures them.
const WORKER: f64 = 0.46e-3;
const SERVICE: f64 = 0.07e-3;
const REQUEST: f64 = 0.7e-3;
/// The same for a second of a real program, for a request in each real member, and for a request that is a command.
const PROGRAM: f64 = 10e-3;
const MEMBER_REQUEST: f64 = 1e-3;
const COMMAND: f64 = 30e-3;
/// The same for the start of a master with real programs, and for each of its seconds.
const MASTER_START: f64 = 6.0;
const MASTER: f64 = 30e-3;
/// The seconds for which real programs run before and after the acts.
const AROUND_THE_ACTS: f64 = 30.0;

/// The estimated cost of a run on an idle core.
pub struct RunCost {
    /// The duration in seconds.
    pub seconds: f64,
    /// Whether the programs of the run are among those that were measured.
    pub is_known: bool,
    requests: f64,
    simulated: f64,
}

impl RunCost {
    /// Estimates the cost of a request.
    pub fn of(request: &Request) -> Self {
        let (scenario, settings) = (&request.scenario, &request.settings);
        let simulated = ExpectedTimes::of(request).after(f64::MIN);
        let journeys: f64 = scenario.workload.journeys.iter().map(|journey| journey.rate).sum();
        let clients = scenario.clients.iter();
        let clients: f64 =
            clients.map(|one| f64::from(one.count) / one.pause.as_secs_f64().max(0.001)).sum();
        let requests = (journeys + clients) * simulated;
        let machines = match scenario.world {
            SystemKind::Kubernetes => {
                WORKER * settings.number("workers") + SERVICE * settings.number("services")
            }
            SystemKind::Standalone => 0.0,
        };
        let members =
            if scenario.has_real_etcd(settings) { scenario.cluster.etcd_members } else { 0 };
        let commands = &scenario.commands;
        let servers = commands.machines.iter().filter(|it| it.command.is_some()).count()
            + commands.clients.len();
        let started =
            scenario.workload.journeys.iter().filter(|it| it.entry == EntryPoint::Command);
        let programs =
            (f64::from(members) + servers as f64) * PROGRAM * (simulated + AROUND_THE_ACTS)
                + f64::from(members) * MEMBER_REQUEST * requests
                + started.map(|it| it.rate).sum::<f64>() * COMMAND * simulated;
        let masters = scenario.real_kubernetes(settings).map_or(0, |_| scenario.cluster.apiservers);
        let programs = programs + f64::from(masters) * (MASTER_START + MASTER * simulated);
        RunCost {
            seconds: programs + machines * simulated + REQUEST * requests,
            is_known: servers == 0 && scenario.manifests.images.is_empty(),
            requests,
            simulated,
        }
    }

    /// Describes the duration and its cause.
    pub fn describe(&self) -> String {
        let (takes, simulated) = (duration(self.seconds.max(1.0)), duration(self.simulated));
        // The requests of a client that is a real program are not known before the run.
        let requests = match self.requests.round() as u64 {
            0 => String::new(),
            count => format!("{} requests in ", thousands(count)),
        };
        let takes = match self.is_known {
            true => format!("about {takes}"),
            false => "as long as its programs need".to_owned(),
        };
        format!("{takes} for {requests}{simulated} of simulated time")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use harness_scenario::Scenario;

    #[test]
    fn cost_grows_with_the_rate_and_ends_with_the_last_act() {
        let request = |name: &str| {
            let scenario = Arc::new(harness_scenario::find(name).expect("a built-in scenario"));
            Request::new(scenario.clone(), scenario.defaults(), 0)
        };
        let day = request("ordinary-day");
        // 40 minutes with 5.35 requests a second.
        assert_eq!(
            RunCost::of(&day).describe(),
            "about 18 s for 12,840 requests in 40 min of simulated time"
        );
        let mut scenario = Scenario::clone(&day.scenario);
        scenario.workload.journeys[0].rate = 500.0;
        let busy = Request { scenario: Arc::new(scenario), ..day };
        assert!(RunCost::of(&busy).seconds > 600.0);
        let monzo = request("monzo-2017");
        let first = Request { until: Some("reconfiguration".to_owned()), ..monzo.clone() };
        assert!(RunCost::of(&first).seconds < RunCost::of(&monzo).seconds / 2.0);
    }

    #[test]
    fn scenario_without_journeys_has_no_count_of_requests() {
        let cost = RunCost { seconds: 3.0, is_known: true, requests: 0.0, simulated: 40.0 };
        assert_eq!(cost.describe(), "about 3 s for 40 s of simulated time");
        assert!(!RunCost { is_known: false, ..cost }.describe().contains("3 s"));
    }
}
