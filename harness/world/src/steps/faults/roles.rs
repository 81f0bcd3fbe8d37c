//! Finds the machines that have a `[[role]]`. A step waits briefly for a vacant role, because elections take time.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use harness_scenario::commands::Role;
use harness_scenario::{Action, FaultAction, ResolvedTarget, Target};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::FaultInjector;
use crate::base::wording::log_no_effect;
use crate::programs::Programs;
use crate::record::step_results::{ROLE_FOUND, ROLE_VACANT};

/// How long a step waits for its role, and the pause between two attempts.
const PATIENCE: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(500);

impl FaultInjector {
    /// Asks the machines for the roles in the targets of an action, and returns a clone that selects by the answers.
    /// Logs why the action has no effect, and returns `None`, if a target is left without a machine.
    pub(crate) async fn with_holders(&self, action: &Action) -> Option<Self> {
        let (mut injector, keyword) = (self.clone(), action.keyword());
        let Some(programs) = self.programs.as_ref().filter(|_| !self.roles.is_empty()) else {
            return Some(injector);
        };
        let (delay, receiver) = oneshot::channel();
        match action {
            // It selects the machines that the role had at `power-off`.
            Action::Fault(FaultAction::PowerOn(target)) => {
                self.follow_power_off(target).await;
                return Some(injector);
            }
            Action::Fault(FaultAction::PowerOff(target)) => {
                self.record.lock().delays.push((target.clone(), receiver));
            }
            _ => {}
        }
        let targets = Vec::from_iter(action.clone().targets_mut().into_iter().map(|it| it.clone()));
        let names = |target: &Target, role: &str| {
            self.parts(target).contains(&ResolvedTarget::Named(role.to_owned()))
        };
        let (plan, began) = (self.plan(), Instant::now());
        let why = 'attempts: loop {
            let (waited, mut failures) = (began.elapsed(), BTreeMap::new());
            for role @ Role { name, .. } in self.roles.iter() {
                if !targets.iter().any(|it| names(it, name)) {
                    continue;
                }
                let (machines, failure) = self.ask(programs, role).await;
                if !plan.holds_until(Instant::now()).await {
                    break 'attempts format!(
                        "all faults ended before it had found the role {name}"
                    );
                }
                let (list, count) = (machines.join(" "), machines.len());
                tracing::info!(
                    kind = ROLE_FOUND,
                    machines = list,
                    "machines with the role {name}: {count}"
                );
                injector.holders.insert(name.clone(), machines);
                failures.extend(failure.map(|why| (name, why)));
            }
            let vacant = targets.iter().find_map(|target| {
                let role = self.roles.iter().find(|role| names(target, &role.name))?;
                injector.machines(target).is_empty().then_some(&role.name)
            });
            let Some(name) = vacant else {
                let _ = delay.send(waited);
                return Some(injector);
            };
            let why = failures.get(name).map_or_default(|it| format!("; {it}"));
            let why = format!("no machine has the role {name}{why}");
            // The result of the step, if the scenario ends while it waits.
            tracing::info!(kind = ROLE_VACANT, why, "{why}");
            let next = Instant::now() + RETRY;
            if next > began + PATIENCE || !plan.holds_until(next).await {
                break why;
            }
        };
        log_no_effect(keyword, &why);
        None
    }

    /// Returns the machines that have a role now, and the first error of its command.
    async fn ask(&self, programs: &Programs, role: &Role) -> (Vec<String>, Option<String>) {
        let mut machines = self.with_power(&role.on);
        // A paused program would only let the fault wait.
        machines.retain(|it| !self.processes(it).iter().any(|it| self.world.is_paused(it)));
        let answers = machines.iter().map(|it| programs.has_role(it, &role.name, &role.command));
        let answers = join_all(answers).await;
        let failure = answers.iter().find_map(|it| it.clone().err());
        let mut answers = answers.into_iter();
        machines.retain(|_| answers.next() == Some(Ok(true)));
        (machines, failure)
    }

    /// Delays a `power-on` as long as the last `power-off` of its target waited, so that the outage keeps its length.
    async fn follow_power_off(&self, target: &Target) {
        let due = Instant::now();
        let last = self.record.lock().delays.extract_if(.., |it| it.0 == *target).last();
        if let Some((_, delay)) = last
            && let Ok(delay) = delay.await
            && !delay.is_zero()
        {
            sleep_until(due + delay).await;
        }
    }
}
