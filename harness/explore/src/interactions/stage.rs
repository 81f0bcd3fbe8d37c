//! Builds the scenarios of a search: the user's scenario, with a short window after its last step.
//!
//! Workers fork only between runs of one scenario text. So the search uses a *catalog*, which has every
//! candidate as disabled steps, and each run starts up to two of them through its recipe. A saved pair has
//! the same steps at the same times, and no others.

use std::sync::Arc;
use std::time::Duration;

use harness_env::rng::derive;
use harness_scenario::outcome::StepOutcome;
use harness_scenario::outcome::buckets::WIDTH;
use harness_scenario::recipe::{Change, Effect};
use harness_scenario::{
    Act, Action, ChangeAction, Editor, Kind, NewStep, Scenario, Settings, Source, Step,
};
use serde::{Deserialize, Serialize};

use super::call_graph::CallGraph;
use super::candidates::{Candidate, hyphenate, title};
use super::objects;

/// The time that the scenario's own steps get to take effect.
const SETTLE_TIME: Duration = Duration::from_secs(30);
/// Longer names are shortened, because the cache adds two hashes to them.
const STEM_MAX: usize = 120;
/// The names of the factors that switch the two candidates of a saved pair.
const POSITIONS: [&str; 2] = ["first", "second"];
const COPY_NOTICE: &str = "\
# This file embeds a copy of the manifests, so it ignores later changes to them.
# To test the current manifests, run `anatomy interactions SCENARIO --against RESULT.json`.

";

/// The times of a run, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// From the start of the first candidate to the start of the second.
    pub gap: u64,
    /// From the start of the second candidate to the end of the run.
    pub window: u64,
}

impl Timing {
    /// Whether `--gap` and `--window` accept it.
    pub(super) fn is_valid(self) -> bool {
        self.gap <= 3600 && (10..=3600).contains(&self.window)
    }

    /// Returns the duration of a fault. The first fault overlaps half of the window, unless the second
    /// would then outlast the run.
    pub(super) fn fault_duration(self) -> Duration {
        Duration::from_secs((self.gap + self.window / 2).min(self.window))
    }

    /// Returns the duration of a fault on a whole service, and of a rolling operation.
    pub(super) fn brief_duration(self) -> Duration {
        Duration::from_secs(self.fault_duration().as_secs().div_ceil(4))
    }
}

/// A healthy scenario, prepared for injections.
#[derive(Clone)]
pub struct Stage {
    pub(super) source: Source,
    pub(super) calls: CallGraph,
    /// The user's scenario, with the user's settings as its defaults.
    pub(super) scenario: Arc<Scenario>,
    pub(super) settings: Settings,
    pub(super) timing: Timing,
    pub(super) seed: u64,
    /// The same scenario, ending with the window.
    shortened: Editor,
    /// The start of the first candidate, in seconds from the start of the last act.
    start: u64,
}

/// The scenario that contains every candidate.
pub(super) struct Catalog<'s> {
    pub stage: &'s Stage,
    candidates: &'s [Candidate],
    pub scenario: Arc<Scenario>,
    settings: Settings,
}

impl Stage {
    /// Prepares a scenario with its settings. The order of objects decides where pods run, so its runs install
    /// them sorted, unless that would cut the manifests off from their factors.
    ///
    /// # Errors
    /// The scenario is invalid with these settings.
    pub fn new(
        source: &Source,
        settings: &Settings,
        seed: u64,
        timing: Timing,
    ) -> Result<Self, String> {
        let mut stage = Stage::unsorted(source, settings, seed, timing)?;
        let Scenario { manifests, parameters, .. } = &*stage.scenario;
        if manifests.is_given && parameters.is_empty() {
            objects::install(&mut stage.shortened, &stage.scenario, objects::sorted(manifests));
        }
        Ok(stage)
    }

    fn unsorted(
        source: &Source,
        settings: &Settings,
        seed: u64,
        timing: Timing,
    ) -> Result<Self, String> {
        let (source, scenario) = source.edit(|editor| {
            editor.set_defaults(settings);
            Ok(())
        })?;
        let scenario = Arc::new(scenario);
        let act = last_act(&scenario);
        let end = |step| scenario.step_time(act, step, settings) + busy_time(step);
        let busy = act.steps.iter().map(end).max().unwrap_or_default();
        let start = (busy.as_secs() + 1).next_multiple_of(WIDTH as u64);

        let mut shortened = Editor::of(&scenario);
        shortened.remove_recorded_incident();
        shortened.remove_acceptances();
        shortened.set_seed(seed);
        let calls = CallGraph::of(&scenario, settings);
        let settings = settings.clone();
        Ok(Stage { source, calls, scenario, settings, timing, seed, shortened, start }.extended(0))
    }

    /// Returns a stage whose runs end this many seconds after the window.
    pub(super) fn extended(&self, seconds: u64) -> Stage {
        let mut stage = self.clone();
        let end = self.start + self.timing.gap + self.timing.window + seconds;
        stage.shortened.end_last_act_after(end);
        stage
    }

    /// Returns the scenario without candidates. It ends with the window.
    ///
    /// # Errors
    /// The shortened scenario is invalid.
    pub fn baseline(&self) -> Result<Arc<Scenario>, String> {
        Ok(self.load(&self.shortened.source(&self.source))?.0)
    }

    /// Returns the user's scenario, with its manifests inline.
    pub(super) fn editor(&self) -> Editor {
        let mut editor = Editor::of(&self.scenario);
        editor.remove_acceptances();
        editor
    }

    /// Returns the stage of an edited [`Stage::editor`] with these objects, which it installs in this order.
    pub(super) fn edited(
        &self,
        mut editor: Editor,
        objects: Vec<serde_json::Value>,
    ) -> Result<Stage, String> {
        objects::install(&mut editor, &self.scenario, objects);
        let source = editor.source(&self.source);
        Stage::unsorted(&source, &self.load(&source)?.1, self.seed, self.timing)
    }

    /// Returns the stage that a search would have if the manifests held these objects.
    pub(super) fn with_objects(&self, objects: Vec<serde_json::Value>) -> Result<Stage, String> {
        let edited = self.edited(self.editor(), objects)?;
        Stage::new(&edited.source, &edited.settings, self.seed, self.timing)
    }

    /// Returns the objects as the user wrote them, without defaults. It omits templates that are not YAML.
    pub(super) fn written_objects(&self) -> Vec<serde_json::Value> {
        let texts = self.editor();
        let parsed = texts.manifests().into_iter().map(apimachinery::manifest::objects);
        parsed.flatten().flatten().map(|(_, object)| object).collect()
    }

    /// Returns the scenario's `pair-budget`.
    pub(super) fn pair_budget(&self) -> Option<usize> {
        self.scenario.pair_budget.map(|budget| budget as usize)
    }

    /// Whether a step in a run of [`Stage::file`] belongs to a candidate.
    pub(super) fn has_injected(&self, step: &StepOutcome) -> bool {
        POSITIONS.iter().any(|it| step.factor == Some(self.unused(it)))
    }

    /// Returns the start of the candidate in a position (0 or 1), from the start of the last act.
    pub(super) fn time(&self, position: usize) -> f64 {
        (self.start + position as u64 * self.timing.gap) as f64
    }

    /// Returns a factor name that the scenario does not use. It may be a saved pair itself.
    fn unused(&self, name: &str) -> String {
        let numbered = (2..).map(|n| format!("{name}-{n}"));
        let mut names = std::iter::once(name.to_owned()).chain(numbered);
        names.find(|name| self.settings.iter().all(|it| it.0 != name)).expect("an endless list")
    }

    fn add_factor(&self, editor: &mut Editor, name: &str, levels: [&str; 2], doc: &str) {
        editor.add_factor(&self.unused(name), Kind::Fault, &levels, doc);
    }

    fn add_step(&self, editor: &mut Editor, at: f64, factor: &str, action: &Action) {
        let actor = if matches!(action, Action::Fault(_)) { "chance" } else { "ops" };
        let factor = self.unused(factor);
        let step = NewStep { at, actor, action, factor: Some(&factor), doc: None };
        editor.append_step(last_act(&self.scenario), &step);
    }

    /// Parses a derived scenario, and carries over the settings that a file cannot hold.
    pub(super) fn load(&self, source: &Source) -> Result<(Arc<Scenario>, Settings), String> {
        let scenario = source.parse().map_err(|error| error.to_string())?;
        let added = scenario.steps().count() - self.scenario.steps().count();
        let mut settings = scenario.defaults();
        for (name, value) in self.settings.non_defaults(&self.scenario) {
            let name = match self.scenario.switched_step(name) {
                // Rules are numbered after all steps.
                Some((_, step)) if step.rule.is_some() => format!("step.{}", step.number + added),
                _ => name.to_owned(),
            };
            settings.set(&scenario, &format!("{name}={value}")).map_err(|it| it.to_string())?;
        }
        Ok((Arc::new(scenario), settings))
    }

    pub(super) fn catalog<'s>(
        &'s self,
        candidates: &'s [Candidate],
    ) -> Result<Catalog<'s>, String> {
        let mut editor = self.shortened.clone();
        let end = self.time(1) + self.timing.window as f64;
        self.add_factor(&mut editor, "candidates", ["off", "on"], "the steps that a search starts");
        for (_, action) in candidates.iter().flat_map(|it| &it.steps) {
            self.add_step(&mut editor, end, "candidates", action);
        }
        let (scenario, settings) = self.load(&editor.source(&self.source))?;
        Ok(Catalog { stage: self, candidates, scenario, settings })
    }

    /// Returns the scenario file of one candidate or a pair.
    pub fn file(&self, candidates: &[Candidate]) -> Source {
        let mut editor = self.shortened.clone();
        let mut steps = Vec::new();
        for (position, (candidate, factor)) in candidates.iter().zip(POSITIONS).enumerate() {
            self.add_factor(&mut editor, factor, ["on", "off"], &candidate.label());
            let own = candidate.steps.iter();
            steps.extend(own.map(|(delay, action)| (self.time(position) + delay, factor, action)));
        }
        steps.sort_by(|a, b| a.0.total_cmp(&b.0));
        for (at, factor, action) in steps {
            self.add_step(&mut editor, at, factor, action);
        }
        let (notice, remark) = match self.scenario.manifests.is_given {
            true => (COPY_NOTICE, " (embeds a copy of the manifests)"),
            false => ("", ""),
        };
        editor.set_title(&(title(candidates) + remark));
        Source {
            name: file_stem(candidates),
            text: format!("{notice}{}", editor.text()),
            ..self.source.clone()
        }
    }

    /// Returns the scenario of a pair, and its settings for neither, the first, the second and both.
    pub(super) fn four_runs(
        &self,
        pair: [&Candidate; 2],
    ) -> Result<(Arc<Scenario>, [Settings; 4]), String> {
        let (scenario, both) = self.load(&self.file(&pair.map(Candidate::clone)))?;
        let without = |factors: &[&str]| {
            let mut settings = both.clone();
            for factor in factors {
                let off = format!("{}=off", self.unused(factor));
                settings.set(&scenario, &off).expect("a factor of the pair");
            }
            settings
        };
        let settings = [&POSITIONS[..], &POSITIONS[1..], &POSITIONS[..1], &[]].map(without);
        Ok((scenario, settings))
    }
}

impl Catalog<'_> {
    /// Returns the settings of the run that has these candidates in the first and the second position.
    pub fn settings(&self, candidates: [Option<usize>; 2]) -> Result<Settings, String> {
        self.settings_at(candidates, [self.stage.time(0), self.stage.time(1)])
    }

    /// As [`Catalog::settings`], with each position's start in seconds from the start of the last act.
    pub fn settings_at(
        &self,
        candidates: [Option<usize>; 2],
        starts: [f64; 2],
    ) -> Result<Settings, String> {
        let (act, mut settings) = (last_act(&self.scenario), self.settings.clone());
        let added = &act.steps[last_act(&self.stage.scenario).steps.len()..];
        for (index, start) in candidates.into_iter().zip(starts) {
            let Some(index) = index else { continue };
            let before: usize = self.candidates[..index].iter().map(|it| it.steps.len()).sum();
            for ((delay, _), step) in self.candidates[index].steps.iter().zip(&added[before..]) {
                let at = act.starts.plus(Duration::from_secs_f64(start + delay));
                let change = Change { at, effect: Effect::Now(step.switch()) };
                settings = settings.then(&self.scenario, &change).map_err(|it| it.to_string())?;
            }
        }
        Ok(settings)
    }

    /// Returns the factor of the candidates' steps.
    pub fn factor(&self) -> String {
        self.stage.unused("candidates")
    }
}

/// Returns the name of a generated scenario.
fn file_stem(candidates: &[Candidate]) -> String {
    let name = hyphenate(&title(candidates));
    match name.char_indices().find(|(index, _)| *index >= STEM_MAX) {
        Some((end, _)) => format!("{}-{:x}", &name[..end], derive(0, &name)),
        None => name,
    }
}

fn last_act(scenario: &Scenario) -> &Act {
    scenario.acts.last().expect("a checked scenario has an act")
}

/// Returns how long after its start a step of the user's scenario is taken to be over.
fn busy_time(step: &Step) -> Duration {
    let length = match &step.action {
        _ if step.rule.is_some() => return Duration::ZERO,
        Action::Fault(fault) => fault.lasts().unwrap_or_default(),
        Action::RestartMesh { within: time }
        | Action::Change(ChangeAction::Surge { duration: time, .. }) => *time,
        _ => Duration::ZERO,
    };
    step.repeat.map_or(Duration::ZERO, |it| it.every * (it.times - 1)) + length + SETTLE_TIME
}
