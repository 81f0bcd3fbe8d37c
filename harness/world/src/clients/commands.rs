//! The clients, journeys and checks of a scenario that are commands.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use harness_checkers::Violation;
use harness_env::Env;
use harness_scenario::commands::{Check, Client, Commands};
use harness_scenario::outcome::{self, FailureReason};
use harness_scenario::{Journey, Scenario};
use harness_sim::World;
use harness_vtime::Exit;
use tokio::time::{Instant, sleep, timeout};

use super::client_history::ClientHistory;
use super::journeys::{Health, log_health_change};
use super::operations::Operations;
use super::session::Failure;
use crate::base::unit::{Program, Unit, stop_requested};
use crate::programs::{Programs, Spec};

/// The name of the violation if a client fails.
const CLIENT: &str = "client";
/// How long a client has to end after `SIGTERM`.
const GRACE: Duration = Duration::from_secs(2);

/// Starts the clients and the journeys. Their machines start them again after a power loss.
pub(crate) fn start_clients(
    world: World,
    programs: &Programs,
    scenario: &Scenario,
    history: &ClientHistory,
) -> Vec<Unit> {
    let mut units = Vec::new();
    for (index, client) in scenario.commands.clients.iter().enumerate() {
        let shared = (programs.clone(), client.clone(), history.clone());
        let program: Program = Arc::new(move |env, mut stop_signal| {
            let (programs, client, history) = shared.clone();
            Box::pin(async move {
                let (operations, mut asked) =
                    (Operations::new(index, history), stop_signal.clone());
                let run =
                    run_client(&programs, &env, &client, operations, stop_requested(&mut asked));
                let limit = async {
                    stop_requested(&mut stop_signal).await;
                    sleep(GRACE).await;
                };
                tokio::select! { biased; () = run => {}, () = limit => {} }
                stop_requested(&mut stop_signal).await;
                Ok(())
            })
        });
        units.push(Unit::started(world, &client.command.machine, &client.name, program));
    }
    for journey in &scenario.workload.journeys {
        let Some(command) = scenario.commands.journeys.get(&journey.name) else { continue };
        let spec = Arc::new(Spec::of(&journey.name, command));
        let shared =
            (programs.clone(), journey.clone(), spec, scenario.workload.patience, history.clone());
        let program: Program = Arc::new(move |env, mut stop_signal| {
            let (programs, journey, spec, patience, history) = shared.clone();
            Box::pin(async move {
                tokio::select! {
                    biased;
                    () = stop_requested(&mut stop_signal) => Ok(()),
                    () = run_journey(programs, env, (journey, spec, patience), history) => Ok(()),
                }
            })
        });
        units.push(Unit::started(world, &command.machine, &journey.name, program));
    }
    units
}

async fn run_client(
    programs: &Programs,
    env: &Env,
    client: &Client,
    mut operations: Operations,
    stop: impl Future<Output = ()> + Send,
) {
    let spec = Spec::of(&client.name, &client.command);
    let ended = programs.run(env, &spec, stop, |line| operations.read(line)).await;
    let label = format!("{} on {}", client.name, client.command.machine);
    programs.check_started(&label, &ended).await;
    if ended.exit != Exit::Status(0) && !ended.is_asked {
        let text = format!("{label} ends with {}", ended.describe());
        programs.record_violation(
            Violation { checker: CLIENT.to_owned(), text, data_loss: false },
            &label,
            Some(&ended),
        );
    }
}

/// Starts the command once for each request.
async fn run_journey(
    programs: Programs,
    env: Env,
    (journey, spec, patience): (Journey, Arc<Spec>, Duration),
    history: ClientHistory,
) {
    let (mut gaps, requests, health) = (env.rng("arrivals"), env.tasks(), Health::new());
    let name: Arc<str> = journey.name.as_str().into();
    loop {
        sleep(gaps.exponential(Duration::from_secs_f64(1.0 / journey.rate))).await;
        let (programs, env, spec) = (programs.clone(), env.clone(), spec.clone());
        let (history, name, health) = (history.clone(), name.clone(), health.clone());
        requests.spawn(async move {
            let (began, wall) = (Instant::now(), env.wall());
            let failure = match timeout(patience, programs.run(&env, &spec, pending(), |_| Ok(())))
                .await
            {
                Ok(ended) if ended.exit == Exit::Status(0) => None,
                Ok(ended) => {
                    programs.check_started(&format!("the journey {name}"), &ended).await;
                    Some((FailureReason::Error, ended.exit.to_string(), ended.describe_briefly()))
                }
                Err(_) => Some((FailureReason::TimedOut, String::new(), "no answer".to_owned())),
            };
            let located = failure.as_ref().map(|(reason, detail, _)| {
                (
                    outcome::Failure::at("the command", *reason, detail),
                    env.identity().machine.clone(),
                )
            });
            history.samples.record_result(&name, wall, env.wall(), located);
            let failure = failure.map(|(.., text)| Failure::Unknown(text));
            log_health_change(&name, failure, began, &mut health.lock());
        });
    }
}

/// Runs the checks in turn. It notes how many operations were checked, so that none is not taken for success.
pub(crate) async fn run_checks(
    world: World,
    programs: &Programs,
    commands: &Commands,
    history: &ClientHistory,
) {
    match history.data().operations.iter().filter(|it| it.answer().is_some()).count() {
        _ if commands.clients.is_empty() => {}
        0 => programs.note("linearizability is not checked: no client has printed an operation that succeeded. If one should have, \
              see that it flushes its output".to_owned()),
        count => programs.note(format!("operations that succeeded and are checked for linearizability: {count}")),
    }
    for check in &commands.checks {
        let (programs, own, name) =
            (programs.clone(), check.clone(), format!("check-{}", check.name));
        let run = move |env| run_check(programs, env, own);
        world.start(&check.command.machine, &name, run).exited().await;
    }
}

async fn run_check(programs: Programs, env: Env, check: Check) -> Result<(), String> {
    let label = format!("the check {}", check.name);
    let spec = Spec::of(&label, &check.command);
    let ended = timeout(check.within, programs.run(&env, &spec, pending(), |_| Ok(()))).await.ok();
    let (text, data_loss) = match &ended {
        Some(ended) if ended.exit == Exit::Status(0) => return Ok(()),
        Some(ended) => {
            programs.check_started(&label, ended).await;
            // Other statuses are those of a check that could not look.
            (ended.describe(), check.is_data_loss && ended.exit == Exit::Status(1))
        }
        None => (format!("it has not ended within {} s", check.within.as_secs()), false),
    };
    programs.record_violation(
        Violation { checker: check.name, text, data_loss },
        &label,
        ended.as_ref(),
    );
    Ok(())
}
