//! The schedules for real programs, and their findings.
//!
//! Such a run costs seconds, so its scenario is short. A schedule therefore has few kinds of faults, each several times
//! and no longer than the act allows. For machines, roles and declared faults, [`campaign`] also chooses their
//! targets and their rhythm.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use harness_env::Rng;
use harness_env::rng::derive;
use harness_scenario::outcome::Goal;
use harness_scenario::{Action, FaultAction, ResolvedTarget, Scenario, Settings};

use super::campaign;
use super::generators::{self, Generator, SECONDS_MAX, fault, member};
use super::profile::{Profile, Targets};
use super::schedule::{INJECTION_PART, Schedule};
use super::search::{Finding, Open, Plan, Search, execute, failure, search_schedule};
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

/// Draws the schedule of a seed.
pub(crate) fn draw(scenario: &Scenario, settings: &Settings, seed: u64) -> Schedule {
    let mut rng = Rng::from_key(derive(seed, "hunt of real programs"));
    let (mut all, commands) = (generators::of(scenario), &scenario.commands);
    // Bursts found none of the known bugs of etcd sooner, and each of their runs costs more.
    let is_campaign =
        !scenario.has_etcd() || !commands.roles.is_empty() || !commands.faults.is_empty();
    all.extend(OF_DISKS.iter().chain(is_campaign.then_some(&SPLIT)));
    if scenario.cluster.etcd_members as usize + scenario.commands.machines.len() == 1 {
        all.retain(|it| !it.profile.needs_peer);
    }
    let traps = [
        (scenario.has_real_etcd(settings), &TRAP_ON_MEMBER),
        (!with_points(scenario).is_empty(), &TRAP_ON_MACHINE),
    ];
    let traps = traps.into_iter().filter(|(is_possible, _)| *is_possible).map(|(_, it)| it);
    let mut schedule = if is_campaign {
        all.extend(traps);
        campaign::draw(&all, (scenario, settings), seed, &mut rng)
    } else {
        // Most traps meet harmless code, so they are drawn more often.
        all.extend(traps.flat_map(|it| [it; 4]));
        rng.shuffle(&mut all);
        all.truncate(1 + rng.below(KINDS_MAX) as usize);
        Schedule::draw_from(&all, scenario, &mut rng)
    };

    let rest = scenario.main_act().lasts_at_most().as_secs_f64() * (1.0 - INJECTION_PART);
    let shorten = |seconds: f64| match seconds {
        ..=2.0 => seconds,
        _ => (seconds * (rest / SECONDS_MAX as f64).min(1.0)).ceil(),
    };
    for (delay, action) in schedule.injections.iter_mut().flat_map(|it| &mut it.steps) {
        *delay = shorten(*delay);
        let Action::Fault(fault) = action else { continue };
        for (_, time) in fault.durations_mut().into_iter().filter(|(key, _)| *key == "duration") {
            *time = Duration::from_secs_f64(shorten(time.as_secs_f64()));
        }
    }
    schedule
}

/// As [`fuzz_seed`](super::fuzz_seed). The traps of a finding name their functions, and it is run twice.
pub(super) fn fuzz_seed(plan: &Plan, seed: u64, open: Open<'_, '_>) -> Result<Search, String> {
    let goals = RefCell::new(Vec::new());
    let run = |changed: &Arc<Scenario>, cache: u64| {
        let row = execute(plan, &open(changed, cache)?, seed)?;
        goals.replace_with(|known| Goal::merge(known.iter().chain(&row.goals)));
        Ok::<_, String>(row)
    };
    let row_of = |schedule: &Schedule, cache| {
        run(&Arc::new(schedule.apply_to(&plan.source, &plan.scenario)?.1), cache)
    };
    let mut schedule = draw(&plan.scenario, &plan.settings, seed);
    let first = row_of(&schedule, seed)?;
    if let Some(wanted) = failure(&first, plan.target) {
        let named = with_functions(&schedule, &first);
        if failure(&*row_of(&named, seed)?, plan.target) == Some(wanted) {
            schedule = named;
        }
    }
    let mut search = search_schedule(plan, seed, &schedule, |changed| {
        Ok(failure(&*run(changed, seed)?, plan.target))
    })?;
    if let Some(Finding { failure: found, injections, repeats, .. }) = &mut search.found {
        // Another cache has no answer, so the run is executed again.
        let least = Schedule { injections: injections.clone() };
        let row = row_of(&least, seed)?;
        *repeats = Some(row.digest == row_of(&least, !seed)?.digest);
        // Shrinking keeps only one of the checkers that the whole schedule has failed.
        *found = failure(&row, plan.target).unwrap_or(found.clone());
        search.runs += 1;
    }
    Ok(Search { goals: goals.take(), ..search }.with_gaps(Some(&first)))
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
    use std::collections::BTreeSet;

    use harness_scenario::internal::{ActionClass, ActionKind as Kind};
    use harness_scenario::{Source, SystemKind};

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
        let faults = Kind::of(SystemKind::STANDALONE).filter(|it| it.class() == ActionClass::Fault);
        let drawn = faults.filter(|it| !matches!(it, Kind::DropConnections | Kind::Chaos));
        let expected = drawn.chain([Kind::PowerOn, Kind::Trap]).map(|it| it.keyword().to_owned());
        assert_eq!(values(&steps, &[""], "action"), BTreeSet::from_iter(expected));
        assert_eq!(Vec::from_iter(values(&steps, &["trap"], "on")), ["go"]);
    }

    #[test]
    fn any_ten_seeds_have_a_burst_of_kills() {
        let kills = |steps: &Vec<toml::Table>| {
            steps.iter().filter(|it| it["action"].as_str() == Some("kill")).count()
        };
        assert!(schedules(TEXT).windows(10).all(|some| some.iter().map(kills).max() >= Some(4)));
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
