//! The clients, journeys and checks of a scenario that are commands.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use harness_checkers::Violation;
use harness_env::Env;
use harness_programs::Line;
use harness_scenario::commands::{Check, Client};
use harness_scenario::outcome::{self, FailureReason};
use harness_scenario::{Scenario, ViolationDetail};
use harness_sim::World;
use harness_vtime::Exit;
use tokio::time::{sleep, timeout};

use super::journeys::send_at_rate;
use super::printed::{Printed, Reader};
use crate::base::unit::{Unit, program, stop_requested, unless_stopped};
use crate::programs::{self, Programs, Role, Spec};
use crate::record::telemetry::Located;

/// The name of the violation if a client fails.
const CLIENT: &str = "client";
/// How long a client has to end after `SIGTERM`.
const GRACE: Duration = Duration::from_secs(2);

/// Starts the clients and the journeys. Their machines start them again after a power loss.
pub(crate) fn start_clients(
    world: World,
    programs: &Programs,
    scenario: &Scenario,
    printed: &Printed,
) -> Vec<Unit> {
    let (mut units, history) = (Vec::new(), &printed.history);
    for client in &scenario.commands.clients {
        let shared = (programs.clone(), client.clone(), printed.clone());
        let run = program(move |env, mut stop_signal| {
            let (programs, client, printed) = shared.clone();
            async move {
                let (reader, mut asked) = (Reader::new(&client.name, printed), stop_signal.clone());
                let run = run_client(&programs, &env, &client, reader, stop_requested(&mut asked));
                let limit = async {
                    stop_requested(&mut stop_signal).await;
                    sleep(GRACE).await;
                };
                tokio::select! { biased; () = run => {}, () = limit => {} }
                stop_requested(&mut stop_signal).await;
                Ok(())
            }
        });
        units.push(Unit::started(world, &client.command.machine, &client.name, run));
    }
    for journey in &scenario.workload.journeys {
        let Some(command) = scenario.commands.journeys.get(&journey.name) else { continue };
        let spec = Arc::new(Spec::of(&journey.name, command));
        let shared =
            (programs.clone(), journey.clone(), spec, scenario.workload.patience, history.clone());
        let run = program(move |env, stop_signal| {
            let (programs, journey, spec, patience, history) = shared.clone();
            unless_stopped(stop_signal, async move {
                let request = |_| request(programs.clone(), env.clone(), spec.clone(), patience);
                send_at_rate(&env, &journey, history.samples, request).await
            })
        });
        units.push(Unit::started(world, &command.machine, &journey.name, run));
    }
    units
}

async fn run_client(
    programs: &Programs,
    env: &Env,
    client: &Client,
    mut reader: Reader,
    stop: impl Future<Output = ()> + Send,
) {
    let spec = Spec::of(&client.name, &client.command).with_role(Role::Client);
    let mut read = |output: &[u8]| reader.read(output);
    let ended = programs.run(env, &spec, stop, programs::Reader::Client(&mut read)).await;
    let label = format!("{} on {}", client.name, client.command.machine);
    programs.check_started(&label, &ended).await;
    if ended.crash.is_some() || (ended.exit != Exit::Status(0) && !ended.is_asked) {
        let text = format!("{label} ends with {}", ended.describe());
        let violation = Violation { checker: CLIENT.to_owned(), text, data_loss: false };
        let detail = programs.detail(CLIENT, &ended);
        programs.record_violation((violation, detail), &label, Some(&ended.log));
    }
}

/// Starts the command of a journey for one request.
async fn request(
    programs: Programs,
    env: Env,
    spec: Arc<Spec>,
    patience: Duration,
) -> Option<(Located, String)> {
    let (reason, detail, text) =
        match timeout(patience, programs.run(&env, &spec, pending(), programs::Reader::None)).await
        {
            Ok(ended) if ended.is_success() => return None,
            Ok(ended) => {
                programs.check_started(&format!("the journey {}", spec.name), &ended).await;
                programs.judge_crash(&env.identity().machine, &spec, &ended);
                // A short command names what went wrong in its first line.
                let line = ended.log.lines().next().map(Line::message);
                (
                    FailureReason::Error,
                    ended.exit.to_string(),
                    line.unwrap_or(ended.exit.to_string()),
                )
            }
            Err(_) => (FailureReason::TimedOut, String::new(), "no answer".to_owned()),
        };
    let failure = outcome::Failure::at("the command", reason, detail);
    Some(((failure, env.identity().machine.clone()), text))
}

/// Runs the checks, one after the other. Returns whether one of them checks the history.
pub(crate) async fn run_checks(
    world: World,
    programs: &Programs,
    checks: &[Check],
    printed: &Printed,
    mut on_done: impl FnMut(),
) -> bool {
    let mut checks_history = checks.iter().any(Check::uses_history);
    for check in checks {
        // An earlier check can have changed the file.
        let stored = programs.store_history(&printed.operations());
        if let Err(error) = stored {
            return programs.fail(format!("cannot store the history: {error}")).await;
        }
        let (shared, own, name) =
            (programs.clone(), check.clone(), format!("check-{}", check.name));
        let run = move |env| run_check(shared, env, own);
        world.start(&check.command.machine, &name, run).exited().await;
        checks_history |= programs.was_history_read();
        on_done();
    }
    checks_history
}

async fn run_check(programs: Programs, env: Env, check: Check) -> Result<(), String> {
    let label = format!("the check {}", check.name);
    let detail = ViolationDetail::at(programs.now());
    let spec = Spec::of(&label, &check.command).with_role(Role::Check);
    let ended = timeout(check.within, programs.run(&env, &spec, pending(), programs::Reader::None))
        .await
        .ok();
    let (text, data_loss) = match &ended {
        Some(ended) if ended.is_success() => return Ok(()),
        Some(ended) => {
            programs.check_started(&label, ended).await;
            // Other statuses are those of a check that could not look.
            (ended.describe(), check.is_data_loss && ended.exit == Exit::Status(1))
        }
        None => (format!("it has not ended within {} s", check.within.as_secs()), false),
    };
    let violation = Violation { checker: check.name, text, data_loss };
    programs.record_violation((violation, detail), &label, ended.as_ref().map(|it| &it.log));
    Ok(())
}
