//! The faults that only real programs have: commands and damaged files.

use futures_util::future::join_all;
use harness_scenario::{FaultDuration, Target};
use tokio::time::Instant;

use super::FaultInjector;
use super::record::Injection;
use crate::base::wording::{join_names, log_no_effect};
use crate::programs::{Damage, quote};

impl FaultInjector {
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
