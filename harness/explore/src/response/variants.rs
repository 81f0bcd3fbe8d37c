//! Scenarios in which one step of the operators is unsafe.
//!
//! For each step with a factor of the kind `human`, there are variants of four kinds.
//! Leaving the step out and moving it are settings and work for every action; the other two depend
//! on the action ([`super::action_variants`]). Variants with the same text and settings are merged
//! here, variants with the same runs in [`mod@super::evaluate_variants`].

use std::sync::Arc;

use super::action_variants::action_variants;
use super::unsafe_action::{Change, UnsafeControlAction};
use harness_scenario::{Act, Action, End, Kind, Scenario, Settings, Source, Step};

/// A scenario with one unsafe step.
#[derive(Clone, Debug)]
pub struct Variant {
    /// The factor of the step.
    pub factor: String,
    /// The way in which it is unsafe.
    pub control_action: UnsafeControlAction,
    /// A description.
    pub what: String,
    /// The settings of the run.
    pub settings: Settings,
    /// The changed scenario and its text; `None` if only settings differ.
    pub changed: Option<(Source, Arc<Scenario>)>,
}

impl Variant {
    /// Whether both have the same text and settings.
    fn is_the_same(&self, other: &Variant) -> bool {
        let text = |one: &Variant| one.changed.as_ref().map(|(_, scenario)| scenario.hash);
        text(self) == text(other) && self.settings == other.settings
    }
}

/// The shifts of a step, in seconds. If the act is too short, the step moves by half of the time
/// that is left.
const EARLIER_SECONDS: f64 = 600.0;
const LATER_SECONDS: f64 = 1800.0;

/// Returns all variants of all operator steps, act by act.
pub fn variants(source: &Source, scenario: &Arc<Scenario>, base: &Settings) -> Vec<Variant> {
    let mut found: Vec<Variant> = Vec::new();
    for act in &scenario.acts {
        let groups = groups(scenario, act);
        for (n, group) in groups.iter().enumerate() {
            let templates = Templates { source, scenario, base, act, group };
            let all = templates.not_done().into_iter().chain(templates.at_other_times());
            let all = all.chain(groups.get(n + 1).and_then(|next| templates.in_place_of(next)));
            for variant in all.chain(templates.canary()).chain(templates.action_variants()) {
                if !found.iter().any(|known| known.is_the_same(&variant)) {
                    found.push(variant);
                }
            }
        }
    }
    found
}

/// The operator steps of an act with the same factor.
struct FactorSteps<'s> {
    factor: &'s str,
    steps: Vec<&'s Step>,
}

/// Returns the operator steps of an act by factor, in the order of the first steps.
fn groups<'s>(scenario: &'s Scenario, act: &'s Act) -> Vec<FactorSteps<'s>> {
    let human = |name: &&str| {
        scenario.factors.iter().any(|factor| factor.name == *name && factor.kind == Kind::Human)
    };
    let mut found: Vec<FactorSteps> = Vec::new();
    for step in &act.steps {
        let Some(factor) = step.factor.as_deref().filter(human) else { continue };
        match found.iter_mut().find(|known| known.factor == factor) {
            Some(known) => known.steps.push(step),
            None => found.push(FactorSteps { factor, steps: vec![step] }),
        }
    }
    found
}

/// Builds the variants of one group.
struct Templates<'t> {
    source: &'t Source,
    scenario: &'t Arc<Scenario>,
    base: &'t Settings,
    act: &'t Act,
    group: &'t FactorSteps<'t>,
}

impl Templates<'_> {
    fn variant(
        &self,
        control_action: UnsafeControlAction,
        what: String,
        settings: Settings,
    ) -> Variant {
        let factor = self.group.factor.to_owned();
        Variant { factor, control_action, what, settings, changed: None }
    }

    /// Returns `base` with another setting, if the scenario allows it.
    fn with(&self, base: &Settings, given: &str) -> Option<Settings> {
        let mut settings = base.clone();
        settings.set(self.scenario, given).ok().map(|()| settings)
    }

    /// Leaves out all steps, and each alone if there are several. A factor without the level `off`
    /// cannot be left out.
    fn not_done(&self) -> Vec<Variant> {
        let off = self.with(self.base, &format!("{}=off", self.group.factor));
        let off =
            off.map(|off| self.variant(UnsafeControlAction::NotDone, "not done".to_owned(), off));
        let numbers = self.numbers();
        let steps = self.scenario.steps();
        let several = steps.filter(|s| s.factor.as_deref() == Some(self.group.factor)).count() > 1;
        let one_less = numbers.iter().enumerate().filter(|_| several).filter_map(|(n, number)| {
            let changed = self.source.edit(|editor| editor.remove_step(*number)).ok()?;
            self.changed(
                UnsafeControlAction::NotDone,
                format!("not done{}", self.which(n)),
                changed,
            )
        });
        off.into_iter().chain(one_less).collect()
    }

    /// Moves the steps. Several steps of a factor keep their distances. If another act also has
    /// steps of the factor, no setting can move them.
    fn at_other_times(&self) -> Vec<Variant> {
        let at = self.at();
        let begins = self.scenario.calendar.offset_of(self.act.starts);
        let ends = match self.act.end {
            End::At(end) => self.scenario.calendar.offset_of(end),
            End::Settled { limit, .. } => begins + limit.as_secs_f64(),
        };
        let earlier = Some(at - EARLIER_SECONDS).filter(|to| *to >= begins);
        let later = Some(at + LATER_SECONDS).filter(|to| *to <= ends);
        let shifts = [
            ("earlier", earlier.unwrap_or(f64::midpoint(begins, at))),
            ("later", later.unwrap_or(f64::midpoint(at, ends))),
        ];
        let moved = shifts.into_iter().filter_map(|(how, to)| {
            // Settings have a resolution of one second.
            let to = Some(to.floor()).filter(|to| (to - at).abs() >= 1.0)?;
            let settings = self.with_time(self.base, self.group.factor, to)?;
            let what = format!("{how}, at {}", self.scenario.calendar.time(to));
            Some(self.variant(UnsafeControlAction::WrongTime, what, settings))
        });
        moved.collect()
    }

    /// Swaps the steps with those of the next group, if both run and at different times.
    fn in_place_of(&self, next: &FactorSteps) -> Option<Variant> {
        let other = Templates { group: next, ..*self };
        let runs = |factor: &str| self.base.level(factor) != "off";
        let (here, there) = (self.at(), other.at());
        if !runs(self.group.factor) || !runs(next.factor) || here == there {
            return None;
        }
        let once = self.with_time(self.base, self.group.factor, there)?;
        let settings = self.with_time(&once, next.factor, here)?;
        let what = format!("swapped with {}", next.factor);
        Some(self.variant(UnsafeControlAction::WrongTime, what, settings))
    }

    /// Stops a rollout after the first instance, if the action and the factor support it.
    fn canary(&self) -> Option<Variant> {
        let restarts_mesh = |step: &&Step| matches!(step.action, Action::RestartMesh { .. });
        self.group.steps.iter().copied().find(restarts_mesh)?;
        let settings = self.with(self.base, &format!("{}=canary", self.group.factor))?;
        let what = "stopped after the first if that one fails".to_owned();
        Some(self.variant(UnsafeControlAction::WrongLength, what, settings))
    }

    /// Replaces the action or the target of each step.
    fn action_variants(&self) -> Vec<Variant> {
        let mut found = Vec::new();
        for (n, (step, number)) in self.group.steps.iter().zip(self.numbers()).enumerate() {
            for variant in action_variants(self.scenario, self.base, &step.action) {
                let what = format!("{}{}", variant.what, self.which(n));
                found.extend(match variant.change {
                    Change::Setting(set) => {
                        with_steps_taken(self.scenario, self.base, self.group.factor)
                            .and_then(|settings| self.with(&settings, &set))
                            .map(|settings| self.variant(variant.control_action, what, settings))
                    }
                    Change::Action(action) => self
                        .source
                        .edit(|editor| editor.replace_action(number, &action))
                        .ok()
                        .and_then(|changed| self.changed(variant.control_action, what, changed)),
                });
            }
        }
        found
    }

    /// Returns a variant with another text.
    fn changed(
        &self,
        control_action: UnsafeControlAction,
        what: String,
        (source, scenario): (Source, Scenario),
    ) -> Option<Variant> {
        let settings = with_steps_taken(&scenario, self.base, self.group.factor)?;
        let changed = Some((source, Arc::new(scenario)));
        Some(Variant { changed, ..self.variant(control_action, what, settings) })
    }

    /// Returns the numbers of the act's steps that the factor governs.
    fn numbers(&self) -> Vec<usize> {
        let steps =
            self.act.steps.iter().filter(|step| step.factor.as_deref() == Some(self.group.factor));
        steps.map(|step| step.number).collect()
    }

    /// Describes the position of a step if there are several.
    fn which(&self, n: usize) -> String {
        match self.group.steps.len() {
            1 => String::new(),
            count => format!(" (step {} of {count})", n + 1),
        }
    }

    /// Returns the time of the first step, in seconds from time zero.
    fn at(&self) -> f64 {
        let at = self.scenario.step_time(self.act, self.group.steps[0], self.base);
        self.scenario.calendar.offset_of(self.act.starts.plus(at))
    }

    /// Returns the settings with the first step of `factor` at `at`; unconditionally, if the factor
    /// has such a level.
    fn with_time(&self, base: &Settings, factor: &str, at: f64) -> Option<Settings> {
        let time = self.scenario.calendar.time(at);
        let at_level = |level: &str| self.with(base, &format!("{factor}={level}@{time}"));
        ["forced", "reactive"].into_iter().find_map(at_level)
    }
}

/// Returns `base` if the steps of `factor` run there; otherwise the settings with the first
/// possible of the levels `reactive` and `forced`.
fn with_steps_taken(scenario: &Scenario, base: &Settings, factor: &str) -> Option<Settings> {
    let known = scenario.factors.iter().find(|known| known.name == factor)?;
    let level = base.level(factor);
    if level != "off" && known.levels.iter().any(|known| known == level) {
        return Some(base.clone());
    }
    let time = base.start_override(factor).map_or_default(|time| format!("@{time}"));
    ["reactive", "forced"].into_iter().find_map(|level| {
        let mut settings = base.clone();
        settings.set(scenario, &format!("{factor}={level}{time}")).ok().map(|()| settings)
    })
}
