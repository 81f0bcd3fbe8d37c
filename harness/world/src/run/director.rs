//! Plays the acts of a scenario: starts each step when it is due.

use std::time::Duration;

use harness_env::Env;
use harness_scenario::outcome::event_kind::SCENARIO_ENDED;
use harness_scenario::outcome::{ActSpan, Downtime, LeftoverSocket, StepOutcome};
use harness_scenario::{Act, End, Request};
use tokio::time::{Instant, sleep, sleep_until};

use super::branch::Branch;
use super::race::DirectedRace;
use super::stop::Stop;
use crate::cluster::downtimes::Downtimes;
use crate::record::samples::Samples;
use crate::record::telemetry;
use crate::steps::faults::FaultInjector;
use crate::steps::runner::{ScheduledStep, Staff, StepRunner};

/// Acts and steps of a run.
#[derive(Default)]
pub struct DirectorState {
    /// The acts that were run.
    pub acts: Vec<ActSpan>,
    /// The end of each act in virtual time.
    pub ends: Vec<(String, Duration)>,
    /// The steps that became due.
    pub steps: Vec<StepOutcome>,
    /// Whether the run ended early, at its stop condition.
    pub stopped: bool,
    /// Whether the run has reached the end of the last act.
    pub complete: bool,
    /// The periods in which the control plane was down.
    pub downtimes: Vec<Downtime>,
    /// The leftover sockets after the acts, before the remaining faults ended.
    pub leftover_sockets: Vec<LeftoverSocket>,
}

/// Records how the acts left the system. After the last act it ends all faults, which the final
/// checks need. Call it when the requests of the acts have ended, so that none profits from that.
pub(super) fn end_scenario(
    state: DirectorState,
    runner: &StepRunner,
    downtimes: &Downtimes,
    faults: &FaultInjector,
) -> DirectorState {
    let leftover = |socket: harness_sim::LeftoverSocket| LeftoverSocket {
        local: socket.local.to_string(),
        peer: socket.peer.to_string(),
        state: socket.state.to_owned(),
        age: socket.age.as_secs_f64(),
        machine: socket.machine,
    };
    let (downtimes, kinds) = downtimes.during(&state.acts, &state.ends).into_iter().unzip();
    telemetry::classify_downtimes(kinds);
    let state = DirectorState {
        steps: runner.log.close(),
        downtimes,
        leftover_sockets: runner.world.leftover_sockets().into_iter().map(leftover).collect(),
        ..state
    };
    if state.complete {
        let repairs = faults.has_active_faults();
        let text = match repairs {
            true => {
                "the scenario is over; the simulator ends the remaining faults for its final checks"
            }
            false => "the scenario is over",
        };
        tracing::info!(kind = SCENARIO_ENDED, repairs, "{text}");
        faults.heal();
    }
    state
}

fn is_for_warm_up(step: &harness_scenario::Step) -> bool {
    step.rule.as_ref().is_some_and(|rule| rule.acts_in_warm_up)
}

/// Starts the rules that act before the first act.
pub(super) fn start_warm_up_rules<D: Staff>(
    request: &Request,
    runner: &StepRunner,
    staff: &(impl Fn(Env, &str) -> D + Clone + Send + 'static),
) {
    for act in &request.scenario.acts {
        for index in (0..act.steps.len()).filter(|n| is_for_warm_up(&act.steps[*n])) {
            let (due, own, staff) = (
                ScheduledStep::of(runner.world, request, act, index),
                runner.clone(),
                staff.clone(),
            );
            runner.world.spawn(async move { own.run(due, staff).await });
        }
    }
}

/// Runs the acts of a request in order, with the staff that `staff` creates.
pub(super) async fn run_acts<D: Staff>(
    (request, stop): (&Request, &Stop),
    runner: &StepRunner,
    (faults, race): (&FaultInjector, Option<&DirectedRace<'_>>),
    samples: &Samples,
    staff: impl Fn(Env, &str) -> D + Clone + Send + 'static,
) -> DirectorState {
    let (world, calendar) = (runner.world, &request.scenario.calendar);
    let mut state = DirectorState::default();
    let branch = {
        let (runner, staff) = (runner.clone(), staff.clone());
        Branch::follow(world, request, move |delay, due| {
            let (runner, staff) = (runner.clone(), staff.clone());
            world.spawn(async move {
                sleep(delay).await;
                runner.run(due, staff).await;
            });
        })
    };
    for (number, act) in request.scenario.acts.iter().enumerate() {
        if stop.reach(act.starts) {
            // An outcome has at least one act.
            if number == 0 {
                let start = calendar.offset_of(act.starts);
                state.acts.push(ActSpan { name: act.name.clone(), start, end: start });
                state.ends.push((act.name.clone(), world.now()));
            }
            return state;
        }
        faults.skip(Duration::from_nanos((act.starts.0 - world.wall().0).try_into().unwrap_or(0)));
        world.jump_wall(act.starts);
        let steps =
            run_act(&branch, (number, act), runner, &staff, race.and_then(|it| it.begin(act)));
        tokio::select! {
            biased;
            () = samples.stop_condition_reached() => state.stopped = true,
            _ = stop.limit(world, steps) => {}
        }
        state.acts.push(ActSpan {
            name: act.name.clone(),
            start: calendar.offset_of(act.starts),
            end: calendar.offset_of(world.wall()),
        });
        state.ends.push((act.name.clone(), world.now()));
        if state.stopped || stop.is_reached() || request.until.as_ref() == Some(&act.name) {
            return state;
        }
    }
    state.complete = true;
    state
}

async fn run_act<D: Staff>(
    branch: &Branch,
    (number, act): (usize, &Act),
    runner: &StepRunner,
    staff: &(impl Fn(Env, &str) -> D + Clone + Send + 'static),
    race: Option<&DirectedRace<'_>>,
) {
    let (world, began) = (runner.world, Instant::now());
    let until = began + act.lasts_at_most();
    let (done, mut steps) = tokio::sync::mpsc::channel::<()>(1);
    for index in (0..act.steps.len()).filter(|n| !is_for_warm_up(&act.steps[*n])) {
        let at = began + branch.step_time(act, index);
        // A rule does not end, so no act waits for it.
        let done = act.steps[index].rule.is_none().then(|| done.clone());
        let (branch, runner, staff) = (branch.clone(), runner.clone(), staff.clone());
        world.spawn(async move {
            sleep_until(at).await;
            if let Some(due) = branch.due_step(world, number, index) {
                runner.run(due, staff).await;
            }
            drop(done);
        });
    }
    drop(done);
    let finished = async {
        // No message is ever sent: the channel closes when the last step is finished.
        steps.recv().await;
        if let Some(race) = race {
            race.finish().await;
        }
    };
    match act.end {
        End::At(_) if race.is_none() => sleep_until(until).await,
        End::At(_) => {
            let _ = tokio::time::timeout_at(until, finished).await;
            sleep_until(until).await;
        }
        End::Settled { quiet, .. } => {
            let settled = async {
                finished.await;
                let done = world.now();
                loop {
                    let calm_since = world.last_event().max(done);
                    let calm = world.now().saturating_sub(calm_since);
                    if calm >= quiet {
                        break;
                    }
                    sleep(quiet - calm).await;
                }
            };
            tokio::select! {
                biased;
                () = settled => {}
                () = sleep_until(until) => {}
            }
        }
    }
}
