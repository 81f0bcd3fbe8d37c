//! The commands of steps and roles. They run among the processes of a machine's program, as `docker exec` does.

use std::future::pending;
use std::time::Duration;

use harness_env::Env;
use harness_programs::Ending;
use harness_scenario::commands::Command;
use harness_scenario::outcome::event_kind::COMMAND_UNDONE;
use harness_vtime::Exit;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::{Programs, Reader, Role, Spec};

/// The time limit of a command, and of the one that undoes it.
pub(super) const COMMAND_TIME: Duration = Duration::from_secs(60);
/// That of a role. The fault waits for it.
const ROLE_TIME: Duration = Duration::from_secs(1);
/// How often a command that waits for the power of its machine looks at it.
const RETRY: Duration = Duration::from_secs(1);
/// The characters of a command that an event has.
const SHOWN_MAX: usize = 60;

/// The end of a command.
enum Completion {
    Succeeded,
    /// It exited with status 1 and no output, which is how a shell test says "false".
    False,
    Failed(String),
    /// It has ended with the program of its machine, which it may have stopped itself.
    Interrupted,
}

/// Returns the beginning of a command, for a sentence.
pub(crate) fn quote(command: &str) -> String {
    let shown = String::from_iter(command.chars().take_while(|it| *it != '\n').take(SHOWN_MAX));
    format!("`{shown}{}`", if shown.len() < command.len() { " …" } else { "" })
}

impl Programs {
    /// Returns whether a command of a step has run on the machine of a program since that began.
    pub(super) fn was_commanded(&self, machine: &str, ended: &Ending) -> bool {
        self.0.state.lock().commanded.get(machine).is_some_and(|at| *at >= ended.began)
    }

    /// Runs the command of a step on a machine with power.
    ///
    /// # Errors
    /// A sentence on its failure.
    pub async fn command(&self, machine: &str, text: &str) -> Result<(), String> {
        let _busy = self.0.busy.subscribe();
        let note_time =
            || self.0.state.lock().commanded.insert(machine.to_owned(), self.0.world.now());
        note_time();
        let completion = self.execute(machine, "command", text, COMMAND_TIME).await;
        note_time();
        match completion {
            Completion::False => {
                Err(format!("on {machine}, {} ends with {}", quote(text), Exit::Status(1)))
            }
            Completion::Failed(why) => Err(format!("on {machine}, {} {why}", quote(text))),
            Completion::Succeeded | Completion::Interrupted => Ok(()),
        }
    }

    /// Begins the command that undoes a fault, as soon as its machine has power.
    pub fn undo(&self, machine: String, text: String) {
        let (programs, world, busy) = (self.clone(), self.0.world, self.0.busy.subscribe());
        world.spawn(async move {
            let _busy = busy;
            while !world.has_power(&machine) {
                sleep(RETRY).await;
            }
            tracing::info!(kind = COMMAND_UNDONE, "{machine} undoes a fault with {}", quote(&text));
            if let Err(why) = programs.command(&machine, &text).await {
                programs.note(format!("a fault may not be undone: {why}"));
            }
        });
    }

    /// Waits until no command of a step runs or is about to.
    pub async fn await_commands(&self) {
        self.0.busy.closed().await;
    }

    /// Returns whether the command of a role succeeds on a machine with power.
    ///
    /// # Errors
    /// A sentence, if it has not simply ended with the status 1.
    pub async fn has_role(&self, machine: &str, role: &str, text: &str) -> Result<bool, String> {
        match self.execute(machine, &format!("role-{role}"), text, ROLE_TIME).await {
            Completion::Failed(why) => Err(format!("on {machine}, its command {why}")),
            completion => Ok(matches!(completion, Completion::Succeeded)),
        }
    }

    pub(super) fn command_spec(&self, machine: &str, name: &str, text: &str) -> Spec {
        let mut tables = self.0.request.scenario.commands.machines.iter();
        let has_number = !tables.any(|it| it.group == machine);
        let number =
            machine.rsplit('-').next().filter(|_| has_number).and_then(|it| it.parse().ok());
        let command =
            Command { text: text.to_owned(), number: number.unwrap_or(1), ..Command::default() };
        Spec::of(name, &command).with_role(Role::Command)
    }

    async fn execute(&self, machine: &str, name: &str, text: &str, limit: Duration) -> Completion {
        let spec = self.command_spec(machine, name, text);
        let (programs, (sender, completion)) = (self.clone(), oneshot::channel());
        self.0.world.start(machine, name, move |env| async move {
            programs.run_command(&env, &spec, limit, sender).await;
            Ok(())
        });
        completion.await.unwrap_or(Completion::Interrupted)
    }

    async fn run_command(
        &self,
        env: &Env,
        spec: &Spec,
        limit: Duration,
        sender: oneshot::Sender<Completion>,
    ) {
        let mut command = self.spawn(env, spec).await;
        let run = self.drive(env, spec, &mut command, pending(), Reader::None);
        let Ok(ended) = timeout(limit, run).await else {
            let why = format!("has not ended within {} s", limit.as_secs());
            return drop(sender.send(Completion::Failed(why)));
        };
        let label =
            format!("the {} on {}", spec.name.replacen('-', " ", 1), env.identity().machine);
        self.check_started(&label, &ended).await;
        let _ = sender.send(match ended.exit {
            _ if ended.is_asked => Completion::Interrupted,
            Exit::Status(0) => Completion::Succeeded,
            Exit::Status(1) if ended.error_line().is_none() => Completion::False,
            _ => Completion::Failed(format!("ends with {}", ended.describe())),
        });
        self.linger(env, spec, &mut command).await;
    }
}
