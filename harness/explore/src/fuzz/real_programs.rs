//! The schedules for real programs, and their findings.
//!
//! Such a run costs seconds, so its scenario is short. A schedule therefore has few kinds of faults, each several times
//! and no longer than the act allows. For machines, roles and declared faults, [`campaign`] also chooses their
//! targets and their rhythm.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Rng;
use harness_env::rng::derive;
use harness_scenario::outcome::Goal;
use harness_scenario::{
    Action, FaultAction, ResolvedTarget, Scenario, Settings, SystemKind, Target,
};

use super::generators::{self, Generator, SECONDS_MAX, fault, member};
use super::profile::{Profile, Targets};
use super::schedule::{INJECTION_PART, Schedule};
use super::search::{
    Finding, IsLate, Open, Plan, Search, execute, failure, search_schedule, signature,
};
use super::{attempts, campaign, feasible};
use crate::runs::RunSummary;

/// The most kinds of injections in a schedule.
const KINDS_MAX: u64 = 3;
/// The highest number of the point of a trap. etcd passes several hundred for one write.
const POINTS_MAX: u64 = 1000;

const OF_DISKS: &[Generator] = &[
    Generator {
        name: "power loss during a sync",
        profile: Profile::CRASH,
        draw: |rng, scenario| {
            let (on, by) = (member(rng, scenario), Duration::from_millis(100 + rng.below(900)));
            let slow = FaultAction::SlowDisk(on.clone().into(), by, Some(Duration::from_secs(1)));
            let [off, on] =
                [FaultAction::PowerOff, FaultAction::PowerOn].map(|it| it(on.clone().into()));
            Some(
                [(0.0, slow), (1.0, off), (2.0, on)].map(|(at, it)| (at, Action::Fault(it))).into(),
            )
        },
    },
    Generator {
        name: "stalled disk",
        profile: Profile { weight: 2, burst: 0.0, ..Profile::PLAIN },
        draw: |rng, scenario| {
            let (on, by) = (member(rng, scenario), Duration::from_secs(2 + rng.below(19)));
            fault(FaultAction::SlowDisk(on.into(), by, Some(Duration::from_secs(1))))
        },
    },
];

/// A partition between one zone and the others, or between two random groups.
const SPLIT: Generator = Generator {
    name: "split",
    profile: Profile { weight: 2, targets: Targets::AsDrawn, ..Profile::NETWORK },
    draw: |rng, scenario| {
        let zones = scenario.cluster.zones.iter().cloned().map(ResolvedTarget::Zone);
        let mut one = match Vec::from_iter(zones) {
            zones if zones.len() > 1 && rng.chance(0.5) => zones,
            _ => campaign::tables(scenario).concat(),
        };
        rng.shuffle(&mut one);
        let most = Some(one.len() as u64 / 2).filter(|it| *it > 0)?;
        let other = one.split_off(1 + rng.below(most) as usize);
        let [from, to] = [one, other].map(|side| ResolvedTarget::Several(side).into());
        let duration = Duration::from_secs(generators::seconds(rng));
        fault(FaultAction::Partition(from, to, false, Some(duration)))
    },
};

const FREEZE: Generator = Generator {
    name: "freeze",
    profile: Profile { weight: 5, burst: 0.0, is_single: true, ..Profile::NETWORK },
    draw: |rng, scenario| {
        let [time, lag] = [SECONDS_MAX * 5 / 6, SECONDS_MAX / 6].map(Duration::from_secs);
        Some(
            freeze(member(rng, scenario).into(), time, lag)
                .map(|it| (0.0, Action::Fault(it)))
                .into(),
        )
    },
};

/// A suspended virtual machine, whose network returns `lag` after its programs. During a plain pause the kernel still
/// responds, so peers can wait on their connections and never fail over.
pub(super) fn freeze(on: Target, time: Duration, lag: Duration) -> [FaultAction; 2] {
    let cut =
        FaultAction::Partition(on.clone(), ResolvedTarget::All.into(), false, Some(time + lag));
    [cut, FaultAction::Pause(on, time)]
}

const TRAP_ON_MEMBER: Generator = Generator {
    name: "trap",
    profile: Profile::TRAP,
    draw: |rng, scenario| {
        trap(
            ResolvedTarget::Member(1 + rng.below(scenario.cluster.etcd_members.into()) as u32),
            rng,
        )
    },
};
const TRAP_ON_MACHINE: Generator = Generator {
    name: "trap",
    profile: Profile::TRAP,
    draw: |rng, scenario| {
        trap(ResolvedTarget::Named((*rng.pick(&with_points(scenario))?).to_owned()), rng)
    },
};

fn trap(on: ResolvedTarget, rng: &mut Rng) -> Option<generators::Steps> {
    fault(FaultAction::Trap(on.into(), None, 1 + rng.below(POINTS_MAX) as u32))
}

fn with_points(scenario: &Scenario) -> Vec<&str> {
    let commands = scenario.commands.machines.iter().filter_map(|it| it.command.as_ref());
    commands.filter(|it| !it.points.patterns.is_empty()).map(|it| it.machine.as_str()).collect()
}

/// Bursts found none of the known bugs of etcd sooner, and each of their runs costs more.
fn is_campaign(scenario: &Scenario) -> bool {
    let commands = &scenario.commands;
    !scenario.has_etcd() || !commands.roles.is_empty() || !commands.faults.is_empty()
}

/// Returns the kinds of faults that can affect a scenario, apart from those that it declares.
pub(super) fn kinds(scenario: &Scenario, settings: &Settings) -> Vec<&'static Generator> {
    let mut all = generators::of(scenario);
    all.extend(OF_DISKS);
    if is_campaign(scenario) {
        all.extend([&SPLIT, &FREEZE]);
    }
    let machines = scenario.cluster.etcd_members as usize + scenario.commands.machines.len();
    if machines == 1 && scenario.world == SystemKind::Standalone {
        all.retain(|it| !it.profile.needs_peer);
    }
    let traps = [
        (scenario.has_real_etcd(settings), &TRAP_ON_MEMBER),
        (!with_points(scenario).is_empty(), &TRAP_ON_MACHINE),
    ];
    all.extend(traps.into_iter().filter(|(is_possible, _)| *is_possible).map(|(_, it)| it));
    all
}

/// Draws the schedule of a seed.
pub(crate) fn draw(scenario: &Scenario, settings: &Settings, seed: u64) -> Schedule {
    draw_without(scenario, settings, seed, &BTreeSet::new())
}

/// As [`draw`], without the general kinds in `idle`.
fn draw_without(
    scenario: &Scenario,
    settings: &Settings,
    seed: u64,
    idle: &BTreeSet<&str>,
) -> Schedule {
    let mut rng = Rng::from_key(derive(seed, "hunt of real programs"));
    let mut all = kinds(scenario, settings);
    if all.iter().any(|it| !idle.contains(it.name)) {
        all.retain(|it| !idle.contains(it.name));
    }
    let mut schedule = if is_campaign(scenario) {
        campaign::draw(&all, (scenario, settings), seed, &mut rng)
    } else {
        // Most traps meet harmless code, so they are drawn more often.
        all =
            all.into_iter().flat_map(|it| vec![it; if it.profile.waits { 4 } else { 1 }]).collect();
        rng.shuffle(&mut all);
        all.truncate(1 + rng.below(KINDS_MAX) as usize);
        Schedule::draw_from(&all, scenario, &mut rng)
    };
    schedule.injections.iter_mut().for_each(|it| fit_into_act(&mut it.steps, scenario));
    feasible::repair(schedule, (scenario, settings), &mut rng)
}

/// Shortens the faults of an injection in proportion to the main act.
pub(super) fn fit_into_act(steps: &mut generators::Steps, scenario: &Scenario) {
    let rest = scenario.main_act().lasts_at_most().as_secs_f64() * (1.0 - INJECTION_PART);
    let shorten = |seconds: f64| match seconds {
        ..=2.0 => seconds,
        _ => (seconds * (rest / SECONDS_MAX as f64).min(1.0)).ceil(),
    };
    for (delay, action) in steps {
        *delay = shorten(*delay);
        let Action::Fault(fault) = action else { continue };
        for (_, time) in fault.durations_mut().into_iter().filter(|(key, _)| *key == "duration") {
            *time = Duration::from_secs_f64(shorten(time.as_secs_f64()));
        }
    }
}

/// As [`fuzz_seed`](super::fuzz_seed).
pub(super) fn fuzz_seed(
    plan: &Plan,
    seed: u64,
    simple: &[Search],
    open: Open<'_, '_>,
    is_late: IsLate,
) -> Result<Search, String> {
    let schedule =
        draw_without(&plan.scenario, &plan.settings, seed, &attempts::idle_kinds(simple));
    search(plan, (seed, schedule), simple, open, is_late)
}

/// Runs a schedule, and shrinks it unless one of its kinds alone fails in the same way in `simple`. The traps of a
/// finding name their functions, and it is run twice.
pub(super) fn search(
    plan: &Plan,
    (seed, mut schedule): (u64, Schedule),
    simple: &[Search],
    open: Open<'_, '_>,
    is_late: IsLate,
) -> Result<Search, String> {
    let goals = RefCell::new(Vec::new());
    let run = |changed: &Arc<Scenario>, cache: u64| {
        let row = execute(plan, &open(changed, cache)?, seed)?;
        goals.replace_with(|known| Goal::merge(known.iter().chain(&row.goals)));
        Ok::<_, String>(row)
    };
    let row_of = |schedule: &Schedule, cache| {
        run(&Arc::new(schedule.apply_to(&plan.source, &plan.scenario)?.1), cache)
    };
    let first = row_of(&schedule, seed)?;
    let attempts = attempts::of(plan, &schedule, &first)?;
    let is_known = simple.iter().any(|known| {
        let has_kind = |kind: &str| schedule.injections.iter().any(|it| it.kind == kind);
        !known.signature.is_empty()
            && known.signature == signature(&first)
            && known.simple.as_ref().is_some_and(|it| has_kind(&it.kind))
    });
    let plan = &Plan { budget: if is_known { 0 } else { plan.budget }, ..plan.clone() };
    if let Some(wanted) = failure(&first, plan.target).filter(|_| !is_known) {
        let named = with_functions(&schedule, &first);
        if failure(&*row_of(&named, seed)?, plan.target) == Some(wanted) {
            schedule = named;
        }
    }
    let mut search = search_schedule(
        plan,
        seed,
        &schedule,
        is_late,
        |row| failure(row, plan.target),
        |changed| run(changed, seed),
    )?;
    if let Some(Finding { failure: found, injections, repeats, .. }) = &mut search.found
        && !is_known
    {
        // Another cache has no answer, so the run is executed again.
        let least = Schedule { injections: injections.clone() };
        let row = row_of(&least, seed)?;
        *repeats = Some(row.digest == row_of(&least, !seed)?.digest);
        // Shrinking keeps only one of the checkers that the whole schedule has failed.
        *found = failure(&row, plan.target).unwrap_or(found.clone());
        search.runs += 1;
    }
    Ok(Search { goals: goals.take(), attempts, ..search })
}

/// Replaces the number of each trap that has sprung by its function. It then stays there when the faults before it
/// are removed, and in another release of the program.
fn with_functions(schedule: &Schedule, row: &RunSummary) -> Schedule {
    let mut named = schedule.clone();
    for (_, action) in named.injections.iter_mut().flat_map(|it| &mut it.steps) {
        let Action::Fault(FaultAction::Trap(_, function @ None, point)) = action else { continue };
        let mut sprung =
            row.timeline.iter().filter(|it| it.kind == "step.trap").map(|it| &it.fields);
        let Some(fields) = sprung.find(|it| it.get("point") == Some(&point.to_string())) else {
            continue;
        };
        if let Some((name, Ok(entry))) =
            fields.get("function").zip(fields.get("entry").map(|it| it.parse()))
        {
            // The path of a module changes between releases.
            (*function, *point) = (name.rsplit('/').next().map(str::to_owned), entry);
        }
    }
    named
}

#[cfg(test)]
mod tests {
    use harness_scenario::Source;
    use harness_scenario::{ActionClass, ActionKind as Kind};

    use super::*;

    const TEXT: &str = r#"
        title = "Four servers"
        world = "machines"
        time-zero = 2026-01-01T12:00:00Z
        machine = [{ name = "plain", count = 3, command = "a" }, { name = "go", command = "b", points = ["main"] }]
        workload = { patience = "1s", journey = [{ name = "ping", command = "c", rate = 1, objective = 0.9 }] }
        act = [{ name = "day", starts = 2026-01-01T12:00:00Z, ends = "+20s" }]
    "#;

    const DECLARED: &str = r#"
        role = [{ name = "leader", command = "d" }]
        fault = [
            { name = "leave", on = "plain", command = "e", undo = "f" },
            { name = "rot", action = "flip-bit", file = "*.log" },
            { name = "cut", action = "truncate-file", file = "*.log" },
        ]
    "#;

    /// Returns the steps of the schedules of 100 seeds, each of which is a valid scenario.
    fn schedules(text: &str) -> Vec<Vec<toml::Table>> {
        let source = harness_scenario::source("quiet-etcd").expect("it exists");
        let source = Source { text: text.to_owned(), ..source };
        let scenario = source.parse().expect("a valid scenario");
        let steps = |seed| {
            let schedule = draw(&scenario, &scenario.defaults(), seed);
            schedule.apply_to(&source, &scenario).expect("a valid scenario");
            schedule.injections.iter().flat_map(|it| &it.steps).map(|it| it.1.to_table()).collect()
        };
        (0..100).map(steps).collect()
    }

    /// Returns the values of a key in the steps whose action begins with one of `actions`.
    fn values(steps: &[toml::Table], actions: &[&str], key: &str) -> BTreeSet<String> {
        let text = |step: &toml::Table, key: &str| Some(step.get(key)?.as_str()?.to_owned());
        let is_wanted = |step: &&toml::Table| {
            text(step, "action").is_some_and(|it| actions.iter().any(|start| it.starts_with(start)))
        };
        steps.iter().filter(is_wanted).filter_map(|step| text(step, key)).collect()
    }

    #[test]
    fn schedules_fit_a_short_act_and_have_every_fault_of_machines() {
        let steps = schedules(TEXT).concat();
        let faults = Kind::of(SystemKind::Standalone).filter(|it| it.class() == ActionClass::Fault);
        let drawn = faults.filter(|it| !matches!(it, Kind::DropConnections | Kind::Chaos));
        let expected = drawn.chain([Kind::PowerOn, Kind::Trap]).map(|it| it.keyword().to_owned());
        assert_eq!(values(&steps, &[""], "action"), BTreeSet::from_iter(expected));
        assert_eq!(Vec::from_iter(values(&steps, &["trap"], "on")), ["go"]);
    }

    /// Returns the names of the simple schedules, each of which is a valid scenario.
    fn simple(source: &Source, set: &[&str]) -> Vec<String> {
        let scenario = source.parse().expect("a valid scenario");
        let mut settings = scenario.defaults();
        set.iter().for_each(|it| settings.set(&scenario, it).expect("a valid setting"));
        let name = |it: crate::fuzz::simple::SimpleSchedule| {
            let name = format!("{} on {}", it.injection.kind, it.target.unwrap_or_default());
            Schedule { injections: vec![it.injection] }.apply_to(source, &scenario).expect(&name);
            name
        };
        crate::fuzz::simple_schedules(&scenario, &settings).into_iter().map(name).collect()
    }

    #[test]
    fn simple_schedules_try_each_kind_once_on_each_role_and_on_all_machines() {
        let source = harness_scenario::source("quiet-etcd").expect("it exists");
        let all = simple(&Source { text: format!("{TEXT}{DECLARED}"), ..source }, &[]);
        assert_eq!(all[..3], ["pause on leader", "pause on plain-1", "pause on go"]);
        assert_eq!(BTreeSet::from_iter(&all).len(), all.len());
        let has = |name: &str| all.iter().any(|it| it == name);
        for name in
            ["kill on all", "rot on leader", "leave on plain-1, plain-2, plain-3", "trap on "]
        {
            assert!(has(name), "{name} is not in {all:?}");
        }
        assert!(!has("rot on all") && !has("leave on go"), "{all:?}");
    }

    #[test]
    fn built_in_scenarios_have_simple_schedules_only_with_a_real_program() {
        let real = format!("{}etcd=/bin/sh", harness_scenario::given_programs::PREFIX);
        for name in ["quiet-etcd", "ordinary-day"] {
            let source = harness_scenario::source(name).expect("it exists");
            assert!(simple(&source, &[]).is_empty());
            assert!(simple(&source, &[&real]).contains(&"pause on the leader".to_owned()));
        }
    }

    #[test]
    fn no_fault_cuts_a_machine_from_itself_or_kills_one_without_power() {
        let scenario =
            Scenario::parse("a", "a.toml", &format!("{TEXT}{DECLARED}")).expect("a scenario");
        for seed in 0..500 {
            let (schedule, mut off) = (draw(&scenario, &scenario.defaults(), seed), Vec::new());
            let mut steps = Vec::from_iter(schedule.timed_steps(&scenario));
            steps.sort_by(|a, b| a.1.total_cmp(&b.1));
            for (.., action) in steps {
                match action {
                    Action::Fault(FaultAction::Partition(from, to, ..)) => assert_ne!(from, to),
                    Action::Fault(FaultAction::PowerOff(on)) if on.text() != "leader" => {
                        off.push(on)
                    }
                    Action::Fault(FaultAction::PowerOn(on)) => off.retain(|it| *it != on),
                    Action::Fault(FaultAction::Kill(on)) => assert!(!off.contains(&on), "{seed}"),
                    _ => {}
                }
            }
        }
    }

    #[test]
    fn any_ten_seeds_have_a_burst_of_kills() {
        let kills = |steps: &Vec<toml::Table>| {
            steps.iter().filter(|it| it["action"].as_str() == Some("kill")).count()
        };
        let counts = Vec::from_iter(schedules(TEXT).iter().map(kills));
        assert!(counts.windows(10).all(|some| some.iter().max() >= Some(&4)), "{counts:?}");
    }

    #[test]
    fn roles_and_declared_faults_are_drawn_and_damage_stays_on_one_machine() {
        let all = schedules(&format!("{TEXT}{DECLARED}"));
        let (steps, damages) = (all.concat(), ["flip-bit", "truncate-file"]);
        let killed = values(&steps, &["kill"], "on");
        assert!(
            ["leader", "plain-2", "plain-1, plain-2, plain-3"]
                .iter()
                .all(|it| killed.contains(*it))
        );
        assert_eq!(
            Vec::from_iter(values(&steps, &["command"], "on")),
            ["plain-1", "plain-2", "plain-3"]
        );
        assert!(values(&steps, &["command"], "duration").len() > 1);
        assert_eq!(values(&steps, &damages, "action").len(), 2);
        assert!(all.iter().all(|steps| values(steps, &damages, "on").len() <= 1));
    }
}
