//! The machines, clients, journeys and checks of a scenario that are commands.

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
use crate::base::standalone::Machines;
use crate::base::unit::{Program, SupervisedMachine, Unit, stop_requested};
use crate::programs::{self, Programs, Spec};

/// The name of the violation if a client fails.
const CLIENT: &str = "client";
/// How long a client has to end after `SIGTERM`.
const GRACE: Duration = Duration::from_secs(2);

/// Starts the programs of the machines.
pub(crate) fn start_machines(
    world: World,
    commands: &Commands,
    machines: &Machines,
) -> Vec<SupervisedMachine> {
    let all = commands.machines.iter().zip(&machines.named).map(|(machine, host)| {
        let unit = machine.command.as_ref().zip(programs::current()).map(|(command, programs)| {
            let name = program_name(&command.text).unwrap_or("the command");
            let spec = Spec::of_server(name, command);
            start(world, &host.name, name, programs.supervised(move || spec.clone(), |_| {}))
        });
        SupervisedMachine { host: host.clone(), units: unit.into_iter().collect() }
    });
    all.collect()
}

/// Returns the name of the program with which the last line of a command begins.
fn program_name(command: &str) -> Option<&str> {
    let starts = command.rmatch_indices(['\n', ';', '&']).map(|(at, _)| at + 1).chain([0]);
    let start = starts
        .into_iter()
        .find(|at| !command[..*at].ends_with("\\\n") && !command[..*at].ends_with(">&"))?;
    let word = command[start..].split_whitespace().find(|it| *it != "exec" && !it.contains('='))?;
    let name = word.rsplit('/').next()?;
    let is_plain = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    (is_plain && !["", "done", "fi", "esac", "wait"].contains(&name)).then_some(name)
}

/// Starts the clients and the journeys. Their machines start them again after a power loss.
pub(crate) fn start_clients(
    world: World,
    scenario: &Scenario,
    history: &ClientHistory,
) -> Vec<Unit> {
    let Some(programs) = programs::current() else { return Vec::new() };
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
        units.push(start(world, &client.command.machine, &client.name, program));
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
        units.push(start(world, &command.machine, &journey.name, program));
    }
    units
}

fn start(world: World, machine: &str, name: &str, program: Program) -> Unit {
    let unit = Unit::new(world, machine, name, program);
    unit.start();
    unit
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

/// Says how many operations the checker of linearizability gets, so that none is not taken for success.
pub(crate) fn note_operations(commands: &Commands, history: &ClientHistory) {
    let Some(programs) = programs::current().filter(|_| !commands.clients.is_empty()) else {
        return;
    };
    programs.note(match history.data().operations.iter().filter(|it| it.answer().is_some()).count() {
        0 => "linearizability is not checked: no client has printed an operation that succeeded. If one should have, \
              see that it flushes its output"
            .to_owned(),
        count => format!("operations that succeeded and are checked for linearizability: {count}"),
    });
}

/// Runs the checks, one after the other.
pub(crate) async fn run_checks(world: World, checks: &[Check]) {
    let Some(programs) = programs::current() else { return };
    for check in checks {
        let (programs, own) = (programs.clone(), check.clone());
        let name = format!("check-{}", check.name);
        world
            .start(&check.command.machine, &name, move |env| run_check(programs, env, own))
            .exited()
            .await;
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

#[test]
fn program_is_named_after_the_last_command() {
    for (command, expected) in [
        ("redis-server --port 1", Some("redis-server")),
        (
            "test -d db || initdb db\nA=1 exec /usr/lib/bin/postgres \\\n  -D db 2>&1",
            Some("postgres"),
        ),
        ("cp a b && ./serve.py", Some("serve.py")),
        ("while true; do serve; done", None),
    ] {
        assert_eq!(program_name(command), expected);
    }
}
