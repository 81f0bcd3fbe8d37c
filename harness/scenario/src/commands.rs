//! The commands of a scenario, which run as real programs: machines, clients, journeys and checks.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{FaultAction, Target};

/// The machine of the commands that name no other.
pub const CLIENTS: &str = "clients";

/// All commands of a scenario.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Commands {
    /// The machines. Those of one table follow each other.
    pub machines: Vec<Machine>,
    /// The clients.
    pub clients: Vec<Client>,
    /// The command that is one request, by the name of its journey.
    pub journeys: BTreeMap<String, Command>,
    /// The checks at the end of a run, in their order.
    pub checks: Vec<Check>,
    /// Whether a run passes although some of its operations or assertions were not checked.
    pub allows_inconclusive: bool,
    /// The texts with which every disk begins, by their paths.
    pub files: BTreeMap<String, String>,
    /// The points of the members, if they are a real program.
    pub member_points: Points,
    /// The roles.
    pub roles: Vec<Role>,
    /// The faults that only this scenario has.
    pub faults: Vec<DeclaredFault>,
    /// The commands of these two and of the steps. Only a run decides their machines.
    pub(crate) of_faults: Vec<Command>,
}

/// A target that selects the machines on which a command succeeds.
#[derive(Clone, Debug, PartialEq)]
pub struct Role {
    /// Its word in a target.
    pub name: String,
    /// The line for `sh`.
    pub command: String,
    /// The machines that can have it.
    pub on: Target,
}

/// A fault that `fuzz` may draw.
#[derive(Clone, Debug, PartialEq)]
pub struct DeclaredFault {
    /// Its name in findings.
    pub name: String,
    /// Its action, without a duration. Its target has all machines that it can affect.
    pub action: FaultAction,
}

/// A line for `sh`, and where it runs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Command {
    /// The line.
    pub text: String,
    /// The name of the machine.
    pub machine: String,
    /// The number of a machine or client among those of its table, from 1.
    pub number: u32,
    /// The points of the Go programs that it starts.
    pub points: Points,
}

/// The functions of a Go program at whose entries a thread can be stopped.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Points {
    /// Packages or functions.
    pub patterns: Vec<String>,
    /// The probability of a pause at each.
    pub pauses: f64,
}

/// A machine of a `[[machine]]` table.
#[derive(Clone, Debug, PartialEq)]
pub struct Machine {
    /// Its name, by which the others find it.
    pub name: String,
    /// The name of its table. With `count`, it is [`Machine::name`] without the number.
    pub group: String,
    /// Its zone.
    pub zone: String,
    /// The name or the number of the user of all its commands.
    pub user: Option<String>,
    /// Whether its programs may survive the crash of a subprocess or a thread.
    pub allows_worker_crashes: bool,
    /// The program that it supervises.
    pub command: Option<Command>,
}

/// A command that runs beside the acts.
#[derive(Clone, Debug, PartialEq)]
pub struct Client {
    /// Its name in the output: `client-2`.
    pub name: String,
    /// The command.
    pub command: Command,
}

/// A command that has to succeed after all faults have ended.
#[derive(Clone, Debug, PartialEq)]
pub struct Check {
    /// Its name, which is that of its violation.
    pub name: String,
    /// The command.
    pub command: Command,
    /// The time that it may take.
    pub within: Duration,
    /// Whether its failure means that data is lost.
    pub is_data_loss: bool,
}

impl Check {
    /// Whether its command uses the variable `HISTORY`.
    pub fn uses_history(&self) -> bool {
        let mut code = self.command.text.lines().map(|line| line.split('#').next().unwrap_or(line));
        code.any(|it| has_word(it, "$HISTORY") || it.contains("${HISTORY}"))
    }
}

impl Commands {
    /// Returns every command.
    pub fn all(&self) -> impl Iterator<Item = &Command> {
        let machines = self.machines.iter().filter_map(|it| it.command.as_ref());
        let clients = self.clients.iter().map(|it| &it.command);
        let checks = self.checks.iter().map(|it| &it.command);
        machines.chain(clients).chain(self.journeys.values()).chain(checks).chain(&self.of_faults)
    }

    /// Whether a command or a file has this word.
    pub fn mentions(&self, word: &str) -> bool {
        let mut texts = self.all().map(|it| &it.text).chain(self.files.values());
        texts.any(|text| has_word(text, word))
    }

    /// Returns the words with which a target can select machines: their names, those of their tables, and the roles.
    pub fn names(&self) -> Vec<String> {
        let mut names: Vec<_> = self.machines.iter().flat_map(|it| [&it.group, &it.name]).collect();
        names.extend(self.roles.iter().map(|it| &it.name));
        names.sort();
        names.dedup();
        names.into_iter().cloned().collect()
    }
}

/// Returns the variable in which commands find the level of a factor or the value of a number.
pub fn variable(factor: &str) -> String {
    format!("FACTOR_{}", factor.to_ascii_uppercase().replace('-', "_"))
}

pub(crate) fn has_word(text: &str, word: &str) -> bool {
    let is_part = |it: char| it.is_alphanumeric() || it == '_';
    let is_alone = |(at, _): (usize, &str)| {
        !text[..at].ends_with(is_part) && !text[at + word.len()..].starts_with(is_part)
    };
    text.match_indices(word).any(is_alone)
}
