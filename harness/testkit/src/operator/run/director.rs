//! The course of a run: start of the operator, workload, and the wait for the end state.

use std::sync::Arc;
use std::time::Duration;

use harness_sim::{Exit, Link};
use tokio::time::sleep;

use super::expected::Expected;
use super::stage::{Stage, WORKLOAD};
use super::{hooks, upgrade};
use crate::operator::checks::evidence::{Observed, Purpose, Running, Settling, TimedOut, Timing};
use crate::operator::checks::{Checks, end_state, rest};
use crate::operator::compare::end_state::EndState;
use crate::operator::compare::steady_state::Rest;
use crate::operator::setup::api::Api;
use crate::operator::setup::case::Step;
use crate::operator::setup::connections::program;
use crate::operator::setup::manifests::Manifests;
use crate::operator::setup::{installer, readiness, workloads};
use crate::pods::Pods;
use crate::search::{
    Basis, DOWNTIME, Fault, GATEWAY, HOST, QUIET_TIME, Remedy, Settings, Violation,
};

/// The time that the program has to start before the workload begins.
const HEAD_START: Duration = Duration::from_secs(1);
/// The time for which a user waits for the installed workloads, as `helm install --wait` does.
pub(super) const ROLLOUT: Duration = Duration::from_mins(5);
/// The time in which a new process becomes the leader.
pub(super) const TAKEOVER: Duration = Duration::from_secs(90);
/// The interval at which the director looks at the run.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// The delay between a slow program and the gateway.
const SLOW_LINK: Duration = Duration::from_millis(150);
/// The number of time limits after which the first run takes further changes for periodic ones.
const OBSERVED_LIMITS: u32 = 3;
/// The number of quiet times for which an object may change faster than a heartbeat.
const RESTLESS_MAX: u32 = 4;
/// The time after the last fault within which a report looks for a late repair. Many operators requeue hourly.
const PATIENCE: Duration = Duration::from_mins(65);
/// The time after the limit for which it does so if the cluster is not at rest, which costs more.
const BUSY_PATIENCE: Duration = Duration::from_mins(5);
/// The same if pods run programs, whose timers cost as much as in the run itself.
const POD_PATIENCE: Duration = Duration::from_mins(10);

pub(crate) struct Director<'a> {
    pub stage: &'a Stage,
    pub settings: &'a Settings,
    pub checks: &'a Checks,
    pub rest: Rest,
    /// The end of the workload, or of its last step so far.
    pub start: Duration,
    /// The objects when the run was judged.
    pub end: Option<EndState>,
    /// The time of a verdict after which the run went on to look for a repair, and the end of the faults until then.
    pub judged_at: Option<(Duration, Duration)>,
    /// The time at which each step of the workload began.
    pub steps: Vec<Duration>,
    /// The objects before the last deletion, if the faults were over and the cluster was at rest.
    pub before_deletion: Option<EndState>,
}

impl Director<'_> {
    fn now(&self) -> Duration {
        self.stage.world.now()
    }

    /// Returns the end of the workload and of all faults so far.
    fn calm_since(&self) -> Duration {
        self.start.max(self.stage.injector.end())
    }

    /// Returns the time that the program has. A requeue after exactly the time limit is still in time.
    pub fn limit(&self) -> Duration {
        self.settings.timeout + 2 * QUIET_TIME
    }

    pub fn snapshot(&self) -> EndState {
        EndState::of(&self.stage.mirror.lock())
    }

    /// Starts the operator and executes the workload. `variation` is the timing of a further run without faults.
    pub async fn begin(&mut self, variation: Option<Timing>) -> Result<(), Violation> {
        let (Stage { case, mirror, pods, .. }, timing) =
            (self.stage, variation.unwrap_or(Timing::Usual));
        // A run with delays has to repeat the first one until their moments.
        if variation.is_some_and(|it| it != Timing::Delayed) {
            self.stage.shift_versions().await;
        }
        if let Timing::Shifted(time) = timing {
            sleep(time).await;
        }
        mirror.lock().begin();
        match pods {
            Some(pods) => self.start_pods(pods, timing),
            None => self.start_replicas(timing),
        }
        if timing != Timing::Late {
            hooks::await_installed(self.stage, "pre-install").await?;
            if pods.is_some() {
                self.await_workloads().await;
            }
            hooks::await_installed(self.stage, "post-install").await?;
        }
        sleep(HEAD_START).await;
        for (number, step) in case.workload.iter().enumerate() {
            while (number > 0 || matches!(step, Step::Upgrade)) && !self.is_step_due(Some(step)) {
                self.tick().await?;
            }
            let is_calm = self.now() >= self.calm_since() + QUIET_TIME;
            if case.last_deletion() == Some(number) && is_calm && self.rest.is_quiet(self.now()) {
                self.before_deletion = Some(self.snapshot());
            }
            self.take_step(step).await?;
        }
        self.start = self.now();
        if timing == Timing::Restarted {
            while !self.is_step_due(None) {
                self.tick().await?;
            }
            self.restart();
        }
        Ok(())
    }

    pub async fn take_step(&mut self, step: &Step) -> Result<(), Violation> {
        self.steps.push(self.now());
        let run = match step {
            Step::Upgrade => {
                return upgrade::execute(self.stage).await.map(|()| self.start = self.now());
            }
            Step::Function(run) => run.clone(),
            Step::Apply(manifests) | Step::Delete(manifests) => {
                let (objects, is_deletion) =
                    (Arc::new(manifests.objects.clone()), matches!(step, Step::Delete(_)));
                program(move |connections| {
                    let objects = objects.clone();
                    async move {
                        installer::change(&Api(connections.apiserver()), &objects, is_deletion)
                            .await
                    }
                })
            }
        };
        let result = self.stage.run_as_user(WORKLOAD, &run, self.settings.timeout).await;
        result.map_err(|error| {
            Violation::new(WORKLOAD, format!("the workload failed: {error}"), Vec::new())
        })?;
        self.start = self.now();
        Ok(())
    }

    /// Kills the process that does the operator's work. Returns whether there is one.
    fn restart(&self) -> bool {
        let Stage { history, injector, replicas, .. } = self.stage;
        let leader = history.lock().leader().replica;
        injector.extend(TAKEOVER);
        leader < replicas.names().len() && injector.begin(Fault::Kill, leader)
    }

    fn start_replicas(&self, timing: Timing) {
        let Stage { case, world, replicas, injector, .. } = self.stage;
        for replica in 0..case.replicas {
            let index = usize::from(replica);
            match timing {
                Timing::Usual | Timing::Restarted | Timing::Delayed | Timing::Shifted(_) => {}
                Timing::Slow => world.set_link(
                    &replicas.machine(index),
                    GATEWAY,
                    Link::with_latency(SLOW_LINK + SLOW_LINK / 4 * replica.into()),
                ),
                Timing::Late => {
                    replicas.stop_until(index, injector.extend(DOWNTIME - TICK * replica.into()))
                }
            }
            let replicas = replicas.clone();
            world.spawn(async move { replicas.supervise(index).await });
        }
    }

    /// Lets the containers start.
    fn start_pods(&self, pods: &Pods, timing: Timing) {
        let Stage { world, injector, .. } = self.stage;
        if timing == Timing::Late {
            return pods.runtime.open_at(injector.extend(DOWNTIME));
        }
        for node in injector.cluster().nodes().filter(|_| timing == Timing::Slow) {
            world.set_link(&node, GATEWAY, Link::with_latency(SLOW_LINK));
        }
        pods.runtime.open_at(Duration::ZERO);
    }

    /// Waits until the installed workloads are ready.
    async fn await_workloads(&self) {
        let Stage { mirror, installed, .. } = self.stage;
        loop {
            sleep(TICK).await;
            let workloads = hooks::exclude(installed);
            let Some(unready) = workloads::find_unready(workloads, &mirror.lock().objects) else {
                return;
            };
            if self.now() >= self.calm_since() + ROLLOUT {
                return self.stage.warn([format!("after 5 min, {unready}")]);
            }
        }
    }

    /// Whether a user takes the next step. Users wait until nothing changes, but know nothing of faults.
    fn is_step_due(&self, step: Option<&Step>) -> bool {
        let waited = self.now() - self.start;
        let is_quiet = waited >= QUIET_TIME && self.rest.is_quiet(self.now());
        // Even an old version that starts late has to do its work, or the run would be a fresh installation.
        if matches!(step, Some(Step::Upgrade)) {
            let calm = self.now().saturating_sub(self.calm_since());
            return calm >= self.limit() || (is_quiet && calm >= QUIET_TIME);
        }
        if self.now() < self.calm_since() + self.limit() && step.is_some_and(|it| self.is_early(it))
        {
            return false;
        }
        waited >= self.settings.timeout || is_quiet
    }

    /// Whether a step has to wait for the result of an earlier one.
    fn is_early(&self, step: &Step) -> bool {
        let Step::Apply(Manifests { objects, .. }) = step else { return false };
        let (mirror, history) = (self.stage.mirror.lock(), self.stage.history.lock());
        // Without a fault, a missing definition is a mistake of the test.
        let is_delayed = !self.stage.injector.end().is_zero();
        readiness::meets_predecessor(objects, &mirror.objects, &history.entries)
            || (is_delayed
                && readiness::lacks_prerequisite(objects, &self.stage.installed, &mirror.objects))
    }

    /// Lets time pass. Storms count only after the faults have ended.
    pub async fn tick(&mut self) -> Result<(), Violation> {
        sleep(TICK).await;
        self.rest.update(&self.stage.mirror.lock().changes);
        let (since, now) = (self.calm_since(), self.now());
        if now <= since {
            return Ok(());
        }
        let history = self.stage.history.lock();
        let run = Settling { history: &history.entries, rest: &self.rest, since, now };
        self.checks.find(&self.stage.case, None, |it| it.after_faults(&run)).map_or(Ok(()), Err)
    }

    /// Executes the checks of the test.
    async fn check(&self) -> Result<(), Violation> {
        for (name, check) in &self.stage.case.checks {
            let is_mistake = Arc::default();
            let check = check.program(self.stage, Arc::clone(&is_mistake));
            let result = self.stage.run_as_user("check", &check, self.settings.timeout).await;
            result.map_err(|error| {
                let details = error.lines().map(str::to_owned).collect();
                let violation = Violation::new(name, format!("the check {name:?} failed"), details);
                Violation { is_mistake: *is_mistake.lock(), ..violation }
            })?;
        }
        Ok(())
    }

    /// Watches the first run until nothing has changed for the time limit, so that it includes a late requeue.
    pub async fn observe(&mut self) -> Result<Observed, Violation> {
        let (quiet, limit, has_rest) = (QUIET_TIME, self.limit(), self.stage.case.has(rest::NAME));
        let (mut passed, mut failure, mut judged, mut lively) =
            (Vec::new(), None, None, self.start);
        loop {
            self.tick().await?;
            let now = self.now();
            if !has_rest || self.rest.restless(now).is_empty() {
                lively = now;
            }
            let is_endless =
                now >= self.start + limit * if judged.is_some() { OBSERVED_LIMITS } else { 1 };
            let is_over = now >= self.rest.last().max(self.start) + limit;
            let has_work =
                judged.is_none() && self.rest.has_work_since(now.saturating_sub(limit / 2));
            if has_rest && (now >= lively + quiet * RESTLESS_MAX || (is_endless && has_work)) {
                let violation = rest::violation(&self.rest, now);
                return Err(self
                    .check()
                    .await
                    .err()
                    .into_iter()
                    .fold(violation, |it, own| own.and(it)));
            }
            if is_endless {
                self.rest.accept_periodic(self.start + (now - self.start) / 3);
            }
            let is_new = judged != Some(self.rest.last())
                && now >= self.start + quiet
                && self.rest.is_quiet(now);
            let is_last = is_endless || is_over;
            if is_new || is_endless || (is_over && passed.is_empty()) {
                judged = Some(self.rest.last());
                self.stage.read_hosted_states().await?;
                let (state, writes) = (self.snapshot(), self.stage.users.lock().writes);
                match self.check().await {
                    Ok(()) => passed.push((now, state)),
                    Err(violation) => failure = Some(violation),
                }
                // What follows the writes of a check is no result of the workload.
                if self.stage.users.lock().writes > writes {
                    break;
                }
            }
            if is_last {
                break;
            }
        }
        self.choose(passed).ok_or_else(|| failure.expect("the checks have run"))
    }

    /// Keeps the first and the last state after the program has done all its work. The cluster can go on without it:
    /// a Deployment without nodes reports after ten minutes that it makes no progress.
    fn choose(&mut self, mut passed: Vec<(Duration, EndState)>) -> Option<Observed> {
        let (mirror, history) = (self.stage.mirror.lock(), self.stage.history.lock());
        let mut changes = self.rest.before(passed.last()?.0);
        let last_work =
            changes.find(|(_, index)| mirror.changes[*index].is_by_program(&history.entries));
        passed.retain(|(at, _)| last_work.is_none_or(|(work, _)| work <= *at));
        let last_change =
            self.rest.before(passed[0].0).next().map_or(self.start, |(at, _)| at.max(self.start));
        let mut states: Vec<_> = passed.into_iter().map(|(_, state)| state).collect();
        states.drain(1..(states.len() - 1).max(1));
        self.end = states.last().cloned();
        Some(Observed { states, at: last_change + QUIET_TIME, span: last_change - self.start })
    }

    /// Waits until the cluster is at rest in an expected state and passes the checks. If `is_strict` is false,
    /// another state is accepted at the time limit.
    pub async fn compare(&mut self, expected: &Expected, is_strict: bool) -> Result<(), Violation> {
        let limit = self.limit() + expected.span;
        let compares = self.stage.case.has(end_state::NAME);
        if self.wait_for(expected, limit, compares).await? {
            return Ok(());
        }
        self.stage.read_hosted_states().await?;
        // A state that is reached in time needs a quiet time to show that it lasts.
        if !self.rest.is_quiet(self.now())
            && expected.nearest(&self.snapshot()).1.is_empty()
            && self.wait_for(expected, limit + QUIET_TIME + TICK, compares).await?
        {
            return Ok(());
        }
        let (state, now, case) = (self.snapshot(), self.now(), &self.stage.case);
        let differences = expected.nearest(&state).1;
        self.end = Some(state);
        let is_quiet = self.rest.is_quiet(now);
        let own = self.check().await.err();
        let found = {
            let history = self.stage.history.lock();
            let run = TimedOut {
                history: &history.entries,
                rest: &self.rest,
                now,
                timeout: self.settings.timeout,
                differences: &differences,
                is_strict,
            };
            self.checks.find(case, own, |it| it.at_timeout(&run))
        };
        let Some(mut violation) = found else { return Ok(()) };
        let end = self.end.clone();
        self.judged_at = Some((self.now(), self.stage.injector.end()));
        if is_strict && self.settings.is_patient {
            let patience = match (is_quiet, self.stage.pods.is_some()) {
                (true, false) => PATIENCE,
                (true, true) => limit + POD_PATIENCE,
                (false, _) => limit + BUSY_PATIENCE,
            };
            self.look_for_repair(expected, patience, &mut violation).await;
        }
        self.end = end;
        Err(violation)
    }

    /// Adds to a violation whether the program repairs it late, or else after a restart.
    async fn look_for_repair(
        &mut self,
        expected: &Expected,
        patience: Duration,
        found: &mut Violation,
    ) {
        let compares = self.stage.case.has(end_state::NAME);
        if matches!(self.wait_for(expected, patience, compares).await, Ok(true)) {
            let minutes = (self.now() - self.calm_since()).as_secs().div_ceil(60);
            found.details.push(format!("the operator repairs this within {minutes} min"));
            found.remedies = vec![Remedy::Timeout(Duration::from_secs(minutes * 60))];
        } else if found.basis == Basis::Value && self.restart() {
            let limit = expected.span + 2 * QUIET_TIME;
            if matches!(self.wait_for(expected, limit, compares).await, Ok(true)) {
                found.basis = Basis::Repaired;
            }
        }
    }

    fn is_pending(&self) -> bool {
        self.checks.is_pending(&self.stage.case, &self.stage.history.lock().entries)
    }

    /// Returns whether the run passes within `limit` after the workload and the faults.
    async fn wait_for(
        &mut self,
        expected: &Expected,
        limit: Duration,
        compares: bool,
    ) -> Result<bool, Violation> {
        let mut judged = None;
        while self.now() < self.calm_since() + limit {
            self.tick().await?;
            let now = self.now();
            let is_quiet = self.rest.is_quiet(now) || !self.stage.case.has(rest::NAME);
            let is_due = now >= expected.at.max(self.calm_since() + QUIET_TIME);
            let calls = self.stage.history.lock().outside_writes;
            if !is_quiet
                || !is_due
                || self.is_pending()
                || judged.replace((self.rest.last(), calls)) == Some((self.rest.last(), calls))
            {
                continue;
            }
            self.stage.read_hosted_states().await?;
            let state = self.snapshot();
            if (!compares || expected.nearest(&state).1.is_empty()) && self.check().await.is_ok() {
                self.end = Some(state);
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns as soon as a violation ends the run, whatever the director waits for.
pub(crate) async fn guard(find: impl Fn() -> Option<Violation>) -> Violation {
    loop {
        sleep(TICK).await;
        if let Some(violation) = find() {
            return violation;
        }
    }
}

/// Returns the reason why the run cannot go on.
pub(crate) fn find_breakdown(stage: &Stage) -> Option<Violation> {
    let failed = |why: String| Violation::new(HOST, why, Vec::new());
    let ended = stage.helpers.iter().find_map(|(name, process)| {
        Some(match process.exit()? {
            Exit::Unsupported(why) => Violation::unsupported(format!("{name} failed: {why}")),
            Exit::Crashed(why) | Exit::Returned(Err(why)) => {
                failed(format!("{name} failed: {why}"))
            }
            _ => failed(format!("{name} has ended")),
        })
    });
    (stage.replicas.unsupported())
        .or(ended)
        .or_else(|| stage.injector.cluster().failure().map(failed))
        .or_else(|| stage.mirror.lock().violation.clone().filter(|it| it.check == HOST))
}

/// Returns the violations that nothing can undo.
pub(crate) fn certain_violation(
    stage: &Stage,
    expected: &Expected,
    purpose: Purpose,
) -> Option<Violation> {
    let always = stage.mirror.lock().violation.clone();
    let (history, exits) = (stage.history.lock(), stage.replicas.exits());
    let run = Running { purpose, tolerance: &expected.tolerance, history: &history, exits: &exits };
    expected.checks.find(&stage.case, always, |it| it.during_run(&run))
}
