//! Runs a rule: looks at its conditions every second, and executes its action for each item that meets them.
//!
//! A rule is one process with one outcome, which describes its first activation. It watches whatever its level is, so
//! two runs that differ in that level are equal until the condition holds.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use apimachinery::custom::expression::{Expression, Variables};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use harness_env::Env;
use harness_scenario::outcome::event_kind::{RULE_ENDED, RULE_STOPPED};
use harness_scenario::outcome::{Evidence, StepOutcome};
use harness_scenario::{Action, FaultAction, RULE_VARIABLES, Rule, Step, StepTrigger};
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

use super::metric_inputs;
use super::observations::Observations;
use super::{ScheduledStep, Staff, StepRunner, log_failure};
use crate::record::telemetry::{self, Input, Metric};
use crate::steps::faults::FaultInjector;

const TICK: Duration = Duration::from_secs(1);
/// A rule without `times` is stopped at so many activations for one item within [`LOOP_WINDOW`], or for all items
/// within a run.
const LOOP_ACTIVATIONS_MAX: usize = 30;
const LOOP_WINDOW: Duration = Duration::from_mins(10);
const ACTIVATIONS_MAX: usize = 2_000;
/// The number of changes that are undone in search of a trigger. Each costs one evaluation.
const UNDONE_MAX: usize = 32;

/// An element of `for-each`, or the one item of a rule without it.
struct Item {
    key: String,
    name: String,
    value: Value,
    holds: bool,
    /// The change that made the condition true.
    trigger: Option<Input>,
    /// The unhealthy metrics without which the condition would not have become true.
    metrics: Vec<Metric>,
}

/// What a rule remembers of an item.
#[derive(Default)]
struct Memory {
    holds_since: Option<Instant>,
    activation: Option<Activation>,
    actions: u32,
    recent: VecDeque<Instant>,
}

struct Activation {
    /// The item at its beginning.
    was: Value,
    next: Option<Instant>,
    /// The injector that can end its faults.
    faults: Option<FaultInjector>,
}

struct Watcher<'r, D> {
    runner: &'r StepRunner,
    due: &'r ScheduledStep,
    rule: &'r Rule,
    staff: &'r D,
    observations: Observations<'r>,
    expressions: BTreeMap<String, Expression>,
    memories: BTreeMap<String, Memory>,
    actions: FuturesUnordered<BoxFuture<'r, Result<(), String>>>,
    outcome: StepOutcome,
    activations: usize,
    /// Whether the condition has ever had a value.
    has_result: bool,
    looks: u32,
}

impl StepRunner {
    /// Follows a rule until the scenario ends, or until it would act without end. `number` is that of its outcome.
    pub(super) async fn follow_rule<D: Staff>(
        &self,
        env: &Env,
        due: &ScheduledStep,
        staff: &D,
        number: usize,
    ) {
        let rule = due.step.rule.as_ref().expect("the step is a rule");
        let subject = (rule, &*due.scenario);
        let mut watcher = Watcher {
            runner: self,
            due,
            rule,
            staff,
            observations: Observations::start(env, subject, staff.api(), staff.faults()),
            expressions: BTreeMap::new(),
            memories: BTreeMap::new(),
            actions: FuturesUnordered::new(),
            outcome: due.outcome(self.now(), 0.0, Vec::new()),
            activations: 0,
            has_result: false,
            looks: 0,
        };
        let (mut tick, mut items) = (Instant::now(), Vec::new());
        while !self.log.is_closed() && (watcher.outcome.taken || watcher.outcome.seen.is_empty()) {
            let result = tokio::select! {
                biased;
                Some(result) = watcher.actions.next() => {
                    watcher.record_end(result);
                    Ok(())
                }
                () = sleep_until(tick) => {
                    tick += TICK;
                    watcher.look(&mut items)
                }
            };
            self.log.replace(number, watcher.outcome.clone());
            if let Err(why) = result {
                tracing::info!(kind = RULE_STOPPED, "{why}");
                break;
            }
        }
        while let Some(result) = watcher.actions.next().await {
            watcher.record_end(result);
            self.log.replace(number, watcher.outcome.clone());
        }
    }
}

impl<'r, D: Staff> Watcher<'r, D> {
    fn evaluate(&mut self, text: &str) -> Result<Value, String> {
        if !self.expressions.contains_key(text) {
            let names = [&RULE_VARIABLES[..], &["it", "was"]].concat();
            self.expressions.insert(text.to_owned(), Expression::compile(text, &names)?);
        }
        self.expressions[text].evaluate(&self.observations.variables)
    }

    fn variables(&mut self) -> &mut Variables {
        &mut self.observations.variables
    }

    /// Notes an error of the condition as the reason for which the rule has not acted.
    fn note_error(&mut self, why: &str) {
        if !self.has_result && self.outcome.seen.is_empty() {
            self.outcome.why = format!("its condition never had a value: {why}");
        }
    }

    /// Returns the items with the value of the condition. An error, such as a missing field, counts as false.
    fn read_items(&mut self) -> Result<Vec<Item>, String> {
        let values =
            match self.rule.for_each.as_deref().map(|list| self.evaluate(list)).transpose()? {
                None => vec![Value::Null],
                Some(Value::Array(all)) => all,
                Some(Value::Object(all)) => all.into_iter().map(|(_, value)| value).collect(),
                Some(_) => return Err("`for-each` is no list".to_owned()),
            };
        let item = |value: Value| {
            self.variables().set("it", &value);
            let holds = match self.evaluate(&self.rule.when) {
                Ok(Value::Bool(holds)) => Some(holds),
                other => {
                    self.note_error(&other.err().unwrap_or("it is not true or false".to_owned()));
                    None
                }
            };
            if holds.is_some() && !std::mem::replace(&mut self.has_result, true) {
                self.outcome.why = self.due.outcome(0.0, 0.0, Vec::new()).why;
            }
            let name =
                [&value["metadata"]["name"], &value["name"]].into_iter().find(|it| !it.is_null());
            let name =
                if value.is_null() { String::new() } else { to_text(name.unwrap_or(&value)) };
            let key = value["metadata"]["uid"].as_str().unwrap_or(&name).to_owned();
            Item {
                key,
                name,
                value,
                holds: holds == Some(true),
                trigger: None,
                metrics: Vec::new(),
            }
        };
        Ok(values.into_iter().map(item).collect())
    }

    /// Finds the trigger of each item whose condition has become true, by undoing the latest
    /// changes until it is false again.
    fn find_triggers(&mut self, before: &[Item], items: &mut [Item]) {
        let held =
            BTreeMap::from_iter(before.iter().filter(|it| it.holds).map(|it| (&*it.key, it)));
        let mut open: Vec<&mut Item> = Vec::new();
        for item in items.iter_mut().filter(|it| it.holds) {
            match held.get(item.key.as_str()) {
                Some(old) => {
                    item.trigger.clone_from(&old.trigger);
                    item.metrics.clone_from(&old.metrics);
                }
                None => open.push(item),
            }
        }
        if !open.is_empty() {
            self.find_metrics(&mut open);
        }
        let changes = std::mem::take(&mut self.observations.changes);
        // The initial list is not a change.
        if open.is_empty() || changes.is_empty() || self.looks == 0 {
            return;
        }
        let names = ["objects", "machines"];
        let [mut objects, mut machines] = names.map(|it| self.observations.value(it));
        for change in changes.iter().rev().take(UNDONE_MAX) {
            let input = change.undo(&mut objects, &mut machines);
            self.variables().set("objects", &objects);
            self.variables().set("machines", &machines);
            let without = self.read_items().unwrap_or_default();
            open.retain_mut(|item| {
                let holds = without.iter().any(|it| it.holds && it.key == item.key);
                item.trigger = (!holds).then(|| input.clone());
                holds
            });
            if open.is_empty() {
                break;
            }
        }
        for name in names {
            let value = self.observations.value(name);
            self.variables().set(name, &value);
        }
    }

    /// Finds the metrics that the conditions of these items need. The others stay healthy meanwhile,
    /// so that one of two sufficient metrics is found.
    fn find_metrics(&mut self, items: &mut [&mut Item]) {
        for variable in metric_inputs::VARIABLES {
            let actual = self.observations.value(variable);
            let mut value = actual.clone();
            for (metric, healthy) in self.observations.healthy.deviations(variable, &actual) {
                let unhealthy =
                    std::mem::replace(metric_inputs::slot(&mut value, &metric), healthy);
                self.variables().set(variable, &value);
                let without = self.read_items().unwrap_or_default();
                for item in items.iter_mut() {
                    if !without.iter().any(|it| it.holds && it.key == item.key) {
                        metric_inputs::slot(&mut value, &metric).clone_from(&unhealthy);
                        item.metrics.push(metric.clone());
                    }
                }
            }
            self.variables().set(variable, &actual);
        }
    }

    fn look(&mut self, items: &mut Vec<Item>) -> Result<(), String> {
        let read = self
            .observations
            .refresh()
            .and_then(|is_new| is_new.then(|| self.read_items()).transpose());
        match read {
            Ok(None) => {}
            Ok(Some(mut new)) => {
                self.find_triggers(items, &mut new);
                *items = new;
            }
            Err(why) => {
                self.note_error(&why);
                items.iter_mut().for_each(|item| item.holds = false);
                return Ok(());
            }
        }
        self.looks += 1;
        let mut before = std::mem::take(&mut self.memories);
        for item in items.iter() {
            if !self.memories.contains_key(&item.key) {
                let mut memory = before.remove(&item.key).unwrap_or_default();
                self.advance(item, &mut memory)?;
                self.memories.insert(item.key.clone(), memory);
            }
        }
        for (key, mut memory) in before.into_iter().filter(|(_, memory)| memory.actions > 0) {
            self.end_activation(&mut memory, "its item is gone");
            self.memories.insert(key, memory);
        }
        Ok(())
    }

    fn advance(&mut self, item: &Item, memory: &mut Memory) -> Result<(), String> {
        let (rule, now) = (self.rule, Instant::now());
        let has_actions = rule.times.is_none_or(|times| memory.actions < times);
        if let Some(activation) = &memory.activation {
            let is_over = match rule.until {
                None => !item.holds,
                Some(_) => self.is_until_met(item, &activation.was),
            };
            if is_over {
                self.end_activation(memory, rule.until.as_deref().unwrap_or_default());
            } else if has_actions && activation.next.is_some_and(|next| next <= now) {
                self.act(item, memory);
            }
            return Ok(());
        }
        let is_blocked = item.holds && self.is_until_met(item, &item.value);
        if is_blocked && self.outcome.seen.is_empty() {
            "its condition held, but `until` held too".clone_into(&mut self.outcome.why);
        }
        memory.holds_since = (item.holds && !is_blocked).then(|| memory.holds_since.unwrap_or(now));
        let is_due = match self.due.decision {
            StepTrigger::Always => self.looks == 1 && (item.holds || rule.for_each.is_none()),
            _ => memory.holds_since.is_some_and(|since| now - since >= rule.delay),
        };
        if !is_due || !has_actions {
            return Ok(());
        }
        memory.recent.retain(|at| now - *at < LOOP_WINDOW);
        memory.recent.push_back(now);
        self.activations += 1;
        if rule.times.is_none() && memory.recent.len() > LOOP_ACTIVATIONS_MAX
            || self.activations > ACTIVATIONS_MAX
        {
            return Err(format!(
                "the rule is stopped after {} activations, because it seems to act without end; \
                 if that is meant, give it `times`",
                self.activations - 1
            ));
        }
        let faults = self.staff.faults().map(FaultInjector::with_own_record);
        memory.activation = Some(Activation { was: item.value.clone(), next: None, faults });
        self.act(item, memory);
        Ok(())
    }

    fn is_until_met(&mut self, item: &Item, was: &Value) -> bool {
        let Some(until) = &self.rule.until else { return false };
        self.variables().set("it", &item.value);
        self.variables().set("was", was);
        self.evaluate(until) == Ok(true.into())
    }

    fn end_activation(&self, memory: &mut Memory, why: &str) {
        memory.holds_since = None;
        let faults = memory.activation.take().and_then(|activation| activation.faults);
        let machines = faults.filter(|_| self.rule.until.is_some()).and_then(|it| it.end_own());
        if let Some(machines) = machines {
            let because = why.split_whitespace().collect::<Vec<_>>().join(" ");
            let action = self.due.step.action.keyword();
            tracing::info!(kind = RULE_ENDED, because, "ends its {action} of {machines}");
        }
    }

    /// Begins the action for an item, unless the level of the rule forbids it.
    fn act(&mut self, item: &Item, memory: &mut Memory) {
        let (due, staff, rule) = (self.due, self.staff, self.rule);
        let of_item =
            if item.name.is_empty() { String::new() } else { format!(", of {}", item.name) };
        let because = match due.decision {
            StepTrigger::Always => format!("assumed rule: its level forces it{of_item}"),
            _ => format!("assumed rule: {}{of_item}", rule.describe()),
        };
        self.variables().set("it", &item.value);
        let action =
            due.step.action.bind(&due.scenario, &mut |it| self.evaluate(it).map(|it| to_text(&it)));
        if self.outcome.seen.is_empty() {
            let (at, subjects) =
                (self.outcome.due, Vec::from_iter(Some(&*item.name).filter(|it| !it.is_empty())));
            let seen = vec![Evidence::new(because.clone(), &subjects)];
            self.outcome = due.outcome(at, self.runner.now() - at, seen);
            if !self.outcome.taken {
                let action = due.step.action.name();
                tracing::info!(
                    kind = "step.withheld",
                    action,
                    because,
                    "skips {action}: the rule is off"
                );
            }
        }
        for machine in action.iter().flat_map(|action| staff.affected(action)) {
            if !self.outcome.machines.contains(&machine) {
                self.outcome.machines.push(machine);
            }
        }
        let Some(activation) = memory.activation.as_mut().filter(|_| self.outcome.taken) else {
            return;
        };
        telemetry::triggered(due.step.number, item.trigger.clone(), item.metrics.clone());
        activation.next = rule.every.map(|every| Instant::now() + every);
        (memory.actions, self.outcome.ended) = (memory.actions + 1, None);
        let faults = activation.faults.clone();
        self.actions.push(Box::pin(async move {
            match (action?, faults) {
                (Action::Fault(fault), Some(faults)) if !matches!(fault, FaultAction::Chaos(_)) => {
                    faults.inject(&fault, &because).await
                }
                (action, _) => {
                    staff
                        .execute(&Step { action, ..due.step.clone() }, due.rollout_mode, &because)
                        .await
                }
            }
        }));
    }

    fn record_end(&mut self, result: Result<(), String>) {
        self.outcome.ended = self.actions.is_empty().then(|| self.runner.now());
        if let (Err(why), None) = (result, &self.outcome.error) {
            log_failure(self.due.step.action.keyword(), &self.due.step.actor, &why);
            // The outcome has the time of the first action.
            let time = self.runner.calendar.time(self.runner.now());
            self.outcome.error = Some(format!("an action of the rule fails at {time}: {why}"));
        }
    }
}

/// Returns a value as it stands in an argument: a list with commas, as targets have them.
fn to_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(to_text).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}
