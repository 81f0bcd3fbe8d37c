//! The faults and targets that only real programs have: commands, damaged files and roles.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use harness_scenario::{Action, FaultAction, FaultDuration, ResolvedTarget, Target};
use tokio::time::Instant;

use super::FaultInjector;
use super::record::Injection;
use crate::base::wording::{join_names, log_no_effect};
use crate::programs::{Damage, quote};
use crate::record::step_results::ROLE_FOUND;

impl FaultInjector {
    /// Asks the machines for the roles in the targets of an action, and returns a clone that selects by the answers.
    /// Logs why the action has no effect, and returns `None`, if a target is left without a machine.
    pub(crate) async fn with_holders(&self, action: &Action) -> Option<Self> {
        let (mut injector, keyword) = (self.clone(), action.keyword());
        // `power-on` selects the machines that the role had at `power-off`.
        let needs_roles =
            !self.roles.is_empty() && !matches!(action, Action::Fault(FaultAction::PowerOn(_)));
        let Some(programs) = self.programs.as_ref().filter(|_| needs_roles) else {
            return Some(injector);
        };
        let targets = Vec::from_iter(action.clone().targets_mut().into_iter().map(|it| it.clone()));
        let names = |target: &Target, role: &str| {
            self.parts(target).contains(&ResolvedTarget::Named(role.to_owned()))
        };
        let mut failures = BTreeMap::new();
        for role in self.roles.iter().filter(|role| targets.iter().any(|it| names(it, &role.name)))
        {
            let (plan, name) = (self.plan(), &role.name);
            let mut machines = self.with_power(&role.on);
            // A paused program would only let the fault wait.
            machines.retain(|it| !self.processes(it).iter().any(|it| self.world.is_paused(it)));
            let answers = machines.iter().map(|it| programs.has_role(it, name, &role.command));
            let answers = join_all(answers).await;
            failures.extend(answers.iter().find_map(|it| Some((name, it.clone().err()?))));
            let mut answers = answers.into_iter();
            machines.retain(|_| answers.next() == Some(Ok(true)));
            if !plan.holds_until(Instant::now()).await {
                log_no_effect(
                    keyword,
                    &format!("all faults ended before it had found the role {name}"),
                );
                return None;
            }
            let (list, count) = (machines.join(" "), machines.len());
            tracing::info!(
                kind = ROLE_FOUND,
                machines = list,
                "machines with the role {name}: {count}"
            );
            injector.holders.insert(name.clone(), machines);
        }
        for target in targets.iter().filter(|it| injector.machines(it).is_empty()) {
            if let Some(role) = self.roles.iter().find(|role| names(target, &role.name)) {
                let why = failures.get(&role.name).map_or(String::new(), |it| format!("; {it}"));
                log_no_effect(keyword, &format!("no machine has the role {}{why}", role.name));
                return None;
            }
        }
        Some(injector)
    }

    /// Runs a command on all machines at once. If it fails on one, it is undone without waiting.
    pub(super) async fn run_command(
        &self,
        target: &Target,
        (command, undo): (&str, &Option<String>),
        duration: FaultDuration,
        log: impl Fn(String),
    ) -> Result<(), String> {
        let programs = self.programs.as_ref().expect("the command is a real program");
        let (machines, plan) = (self.with_power(target), self.plan());
        let verb = if machines.len() == 1 { "runs" } else { "run" };
        log(format!("{} {verb} {}", join_names(&machines), quote(command)));
        let results = join_all(machines.iter().map(|it| programs.command(it, command))).await;
        let result: Result<(), String> = results.into_iter().collect();
        let is_over = result.is_err() || !plan.holds_until(Instant::now()).await;
        drop(plan);
        match undo.clone() {
            Some(undo) if is_over => self.undo(machines, &undo),
            Some(undo) => self.hold(Injection::Command { machines, undo }, duration).await,
            None => {}
        }
        result
    }

    pub(super) fn undo(&self, machines: Vec<String>, command: &str) {
        let programs = self.programs.as_ref().expect("the command is a real program");
        machines.into_iter().for_each(|machine| programs.undo(machine, command.to_owned()));
    }

    pub(super) fn damage(
        &self,
        target: &Target,
        pattern: &str,
        damage: Damage,
        keyword: &str,
        log: impl Fn(String),
    ) -> Result<(), String> {
        let (machines, mut sentences) = (self.machines(target), Vec::new());
        if let Some(programs) = &self.programs {
            for machine in &machines {
                sentences.extend(programs.damage(machine, pattern, damage)?);
            }
        }
        if sentences.is_empty() {
            let why = format!("no real program has data in {pattern} on {}", join_names(&machines));
            log_no_effect(keyword, &why);
        } else {
            log(sentences.join("; "));
        }
        Ok(())
    }
}
