//! The schedule of a seed for a real system of machines: few kinds of faults, aimed and in bursts.
//!
//! A search can afford only dozens of such runs. So consecutive seeds take turns with the kind that leads their
//! schedule, where independent draws would repeat some kinds and miss others. A burst repeats a fault while the system
//! still recovers from the last one, and the targets are those of Jepsen: one machine, a role, a majority, or all.

use std::time::Duration;

use harness_env::Rng;
use harness_scenario::commands::DeclaredFault;
use harness_scenario::{
    Action, FaultAction, FaultEffect, ResolvedTarget, Scenario, Settings, Target,
};

use super::generators::{self, Generator, Steps};
use super::profile::{Profile, Targets};
use super::schedule::{INJECTION_PART, Injection, Schedule};

/// The probabilities of a second and of a third kind.
const FURTHER_KINDS: [f64; 2] = [0.6, 0.3];
/// The most injections of the leading kind, and of each other one.
const BURST_MAX: [usize; 2] = [14, 5];
/// Times are multiples of this many seconds, so that their text is exact.
const TICK: f64 = 0.125;
/// The longest fault in a burst, in seconds.
const BRIEF: u64 = 2;

#[derive(Clone, Copy)]
enum Kind<'a> {
    General(&'a Generator),
    Declared(&'a DeclaredFault),
}

/// A way to choose the target of an injection.
#[derive(Clone)]
enum Aim {
    /// The generator chooses.
    Any,
    /// Always the same machine, or a role.
    Fixed(ResolvedTarget),
    /// More than half of the machines of a table.
    Majority,
    /// All of them.
    Table,
}

struct Draw<'a> {
    scenario: &'a Scenario,
    settings: &'a Settings,
    rng: &'a mut Rng,
    /// The only machine whose files are damaged. No system survives the loss of all copies.
    damaged: Option<ResolvedTarget>,
}

/// Returns the members and the machines of each table that have a program.
pub(super) fn tables(scenario: &Scenario) -> Vec<Vec<ResolvedTarget>> {
    let members = (1..=scenario.cluster.etcd_members).map(ResolvedTarget::Member).collect();
    let named = scenario.commands.machines.chunk_by(|a, b| a.group == b.group).map(|table| {
        let servers = table.iter().filter(|it| it.command.is_some());
        Vec::from_iter(servers.map(|it| ResolvedTarget::Named(it.name.clone())))
    });
    [members].into_iter().chain(named).filter(|it: &Vec<_>| !it.is_empty()).collect()
}

/// Draws the schedule of a seed from `generators` and the faults that the scenario declares.
pub(super) fn draw(
    generators: &[&Generator],
    (scenario, settings): (&Scenario, &Settings),
    seed: u64,
    rng: &mut Rng,
) -> Schedule {
    let general = generators.iter().map(|it| Kind::General(it));
    let turns = turns(general.chain(scenario.commands.faults.iter().map(Kind::Declared)));
    let mut kinds = vec![turns[(seed % turns.len() as u64) as usize]];
    for probability in FURTHER_KINDS {
        let further =
            rng.pick(&turns).filter(|it| kinds.iter().all(|known| known.name() != it.name()));
        kinds.extend(further.filter(|_| rng.chance(probability)));
    }
    let mut draw = Draw { scenario, settings, rng, damaged: None };
    let mut injections = Vec::new();
    for (place, kind) in kinds.into_iter().enumerate() {
        injections.extend(draw.series(kind, BURST_MAX[place.min(1)]));
    }
    injections.sort_by(|a, b| a.at.total_cmp(&b.at));
    Schedule { injections }
}

/// Returns each kind as often as its weight says, at even distances.
fn turns<'a>(kinds: impl Iterator<Item = Kind<'a>>) -> Vec<Kind<'a>> {
    // The multiples of the golden ratio spread the kinds that have the same weight.
    const SPREAD: f64 = 0.618_033_988_75;
    let places = kinds.zip(0..).flat_map(|(kind, number)| {
        let (weight, offset) = (kind.profile().weight, (f64::from(number) * SPREAD).fract());
        (0..weight).map(move |turn| ((f64::from(turn) + offset) / f64::from(weight), kind))
    });
    let mut places = Vec::from_iter(places);
    places.sort_by(|a, b| a.0.total_cmp(&b.0));
    places.into_iter().map(|(_, kind)| kind).collect()
}

impl<'a> Kind<'a> {
    fn name(self) -> &'a str {
        match self {
            Kind::General(generator) => generator.name,
            Kind::Declared(fault) => &fault.name,
        }
    }

    fn profile(self) -> Profile {
        match self {
            Kind::General(generator) => generator.profile,
            Kind::Declared(_) => Profile::DECLARED,
        }
    }
}

impl Draw<'_> {
    /// Draws the injections of one kind: a burst, or a few at any times.
    fn series(&mut self, kind: Kind<'_>, count_max: usize) -> Vec<Injection> {
        let span = self.scenario.main_act().lasts_at_most().as_secs_f64() * INJECTION_PART;
        let (aims, is_burst) = (self.aims(kind), self.rng.chance(kind.profile().burst));
        let count =
            if is_burst { count_max } else { 1 + (count_max / 5) + self.rng.below(3) as usize };
        let count = if kind.profile().is_single { 1 } else { count };
        // The longest rest between two faults of a burst.
        let pace = [0.5, 1.5, 3.0][self.rng.below(3) as usize];
        // A killed program starts again after a second, and a trap first waits for its point.
        let (least, pace) = if kind.profile().waits { (1.5, 0.25) } else { (1.0, pace) };
        let (mut next, mut injections) = (self.time(span / 4.0), Vec::new());
        for _ in 0..count {
            let at = if is_burst { next } else { self.time(span) };
            let Some(mut steps) = self.steps(kind, &aims).filter(|_| at <= span) else { continue };
            if is_burst {
                next = at + self.shorten(&mut steps).max(least) + TICK + self.time(pace);
            }
            injections.push(Injection { kind: kind.name().to_owned(), at, steps });
        }
        injections
    }

    fn time(&mut self, max: f64) -> f64 {
        self.rng.below((max / TICK) as u64 + 1) as f64 * TICK
    }

    /// Makes the faults of an injection brief, and returns when they have ended.
    fn shorten(&mut self, steps: &mut Steps) -> f64 {
        let (length, mut end) = (1 + self.rng.below(BRIEF), 0.0_f64);
        for (delay, action) in steps {
            if *delay > BRIEF as f64 {
                *delay = length as f64;
            }
            end = end.max(*delay);
            let Action::Fault(fault) = action else { continue };
            for (_, time) in fault.durations_mut().into_iter().filter(|it| it.0 == "duration") {
                *time = Duration::from_secs(length).min(*time);
                end = end.max(*delay + time.as_secs_f64());
            }
        }
        end
    }

    /// Draws the aims of one kind: at least one, and up to all.
    fn aims(&mut self, kind: Kind<'_>) -> Vec<Aim> {
        let (scenario, tables) = (self.scenario, tables(self.scenario));
        let roles = scenario.commands.roles.iter().map(|it| ResolvedTarget::Named(it.name.clone()));
        let mut roles = Vec::from_iter(roles);
        roles.extend((scenario.cluster.etcd_members > 1).then_some(ResolvedTarget::Leader));
        // A role counts twice, because its machine does what no other one does.
        let mut all = Vec::from_iter(roles.iter().chain(&roles).cloned().map(Aim::Fixed));
        all.extend([Aim::Any, Aim::Fixed(generators::member(self.rng, scenario))]);
        let is_wide = kind.profile().targets == Targets::Many || self.rng.chance(0.15);
        if is_wide && tables.iter().any(|table| table.len() > 1) {
            all.extend([Aim::Majority, Aim::Table]);
        }
        self.rng.shuffle(&mut all);
        all.truncate(1 + self.rng.below(all.len() as u64) as usize);
        all
    }

    fn steps(&mut self, kind: Kind<'_>, aims: &[Aim]) -> Option<Steps> {
        let generator = match kind {
            Kind::General(generator) => generator,
            Kind::Declared(fault) => return self.declared(&fault.action),
        };
        let mut steps = generator.draw(self.rng, self.scenario)?;
        if generator.profile.targets == Targets::AsDrawn {
            return Some(steps);
        }
        let target = match self.rng.pick(aims)? {
            Aim::Any => return Some(steps),
            Aim::Fixed(target) => target.clone(),
            aim @ (Aim::Majority | Aim::Table) => {
                let mut table = self.rng.pick(&tables(self.scenario))?.clone();
                let majority = table.len() / 2 + 1;
                while matches!(aim, Aim::Majority) && table.len() > majority {
                    table.remove(self.rng.below(table.len() as u64) as usize);
                }
                ResolvedTarget::Several(table)
            }
        };
        for (_, action) in &mut steps {
            action
                .targets_mut()
                .into_iter()
                .take(1)
                .for_each(|first| *first = target.clone().into());
        }
        Some(steps)
    }

    /// Draws the machine and the duration of a declared fault.
    fn declared(&mut self, fault: &FaultAction) -> Option<Steps> {
        let mut action = Action::Fault(fault.clone());
        let mut candidates = machines(self.scenario, self.settings, action.targets_mut().pop()?);
        let is_damage = fault.effect() == FaultEffect::Damage;
        if is_damage {
            candidates.retain(|it| self.damaged.as_ref().is_none_or(|damaged| damaged == it));
        }
        let target = self.rng.pick(&candidates)?;
        if is_damage {
            self.damaged = Some(target.clone());
        }
        Some(declared_steps(fault, target, || generators::seconds(self.rng)))
    }
}

/// Returns the steps of a declared fault on a target. One that can be undone lasts `seconds`.
pub(super) fn declared_steps(
    fault: &FaultAction,
    target: &ResolvedTarget,
    seconds: impl FnOnce() -> u64,
) -> Steps {
    let mut action = Action::Fault(fault.clone());
    action.targets_mut().into_iter().for_each(|on| *on = target.clone().into());
    if let Action::Fault(FaultAction::Command(_, _, Some(_), duration)) = &mut action {
        *duration = Some(Duration::from_secs(seconds()));
    }
    let mut steps = generators::once(action);
    if fault.effect() == FaultEffect::Damage {
        // A program reads most of its files only when it starts.
        steps.push((TICK, Action::Fault(FaultAction::Kill(target.clone().into()))));
    }
    steps
}

/// Returns whether only the run decides which machine a target is.
pub(super) fn is_role(scenario: &Scenario, target: &ResolvedTarget) -> bool {
    match target {
        ResolvedTarget::Named(name) => scenario.commands.roles.iter().any(|it| it.name == *name),
        other => matches!(other, ResolvedTarget::Leader | ResolvedTarget::Follower),
    }
}

/// Returns the single machines of a target. A role or a zone stays whole.
pub(super) fn machines(
    scenario: &Scenario,
    settings: &Settings,
    target: &Target,
) -> Vec<ResolvedTarget> {
    expand(
        scenario,
        target.select_among(settings, &scenario.cluster.zones, &scenario.commands.names()),
    )
}

fn expand(scenario: &Scenario, target: ResolvedTarget) -> Vec<ResolvedTarget> {
    let of_table = |name: &str| {
        let own = scenario.commands.machines.iter().filter(|it| it.group == name);
        Vec::from_iter(own.map(|it| ResolvedTarget::Named(it.name.clone())))
    };
    match target {
        ResolvedTarget::All => tables(scenario).concat(),
        ResolvedTarget::AllMembers => {
            (1..=scenario.cluster.etcd_members).map(ResolvedTarget::Member).collect()
        }
        ResolvedTarget::Machine("etcd", number) => vec![ResolvedTarget::Member(number)],
        ResolvedTarget::Named(name) if !of_table(&name).is_empty() => of_table(&name),
        ResolvedTarget::Several(parts) => {
            parts.into_iter().flat_map(|it| expand(scenario, it)).collect()
        }
        other => vec![other],
    }
}
