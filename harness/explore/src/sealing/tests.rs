//! Tests with a synthetic world in which the answers are known.

use super::*;
use crate::fixtures::{folder, monzo, steps};
use crate::runs::{NoProgress, RunCache};
use harness_scenario::outcome::fixtures;
use harness_scenario::recipe::Effect;
use harness_scenario::{Outcome, Request};

/// The draw of the masters that decides the outage, at 14:15:00.5.
const DRAW: f64 = 300.5;
/// The deletion of the empty service helps until 15:00.
const DEADLINE: f64 = 3000.0;

/// The outage occurs with the seed's luck and with every fifth other one, and needs the restart of the mesh.
fn world(request: &Request) -> Result<Outcome, String> {
    let recipe = request.settings.recipe(&request.scenario).map_err(|error| error.to_string())?;
    let is_prevented = recipe.iter().any(|change| {
        let at = request.scenario.calendar.offset_of(change.at);
        match &change.effect {
            Effect::Luck { number, actor } => {
                at < DRAW && number % 5 != 0 && actor.as_deref().is_none_or(|one| one == "master")
            }
            Effect::Level { name, .. } => name == "mesh-restart",
            Effect::Now(name) => name == "delete-empty-service" && at < DEADLINE,
        }
    });
    let outcome = Outcome { steps: steps(request, true), ..fixtures::outcome(request) };
    Ok(match is_prevented {
        true => Outcome { severity: Severity::Ok, reached: Vec::new(), ..outcome },
        false => outcome,
    })
}

fn found(target: Severity) -> Option<Sealing> {
    found_in(world, target)
}

fn found_in(world: crate::fixtures::Runner, target: Severity) -> Option<Sealing> {
    let folder = folder("sealing");
    let cache = RunCache::open(&folder, &monzo(), "build").expect("a cache");
    let runs = Runs::new(cache, world, 2, &NoProgress);
    let actors = ["network", "master"].map(str::to_owned);
    let found = find(&runs, (&monzo().defaults(), 7), target, 10, &actors);
    std::fs::remove_dir_all(&folder).expect("the folder");
    found.expect("runs")
}

#[test]
fn instant_actor_and_last_moments_of_a_known_world_are_found() {
    let found = found(Severity::Total).expect("an outage");
    let counts = |share: &Interval| (share.hits, share.runs);
    let (open, sealed) = (found.last_open().expect("an escape"), found.sealed().expect("sealed"));
    assert_eq!((open.at, counts(&open.share)), (300.0, (2, 10)));
    assert_eq!((sealed.at, counts(&sealed.share)), (301.0, (10, 10)));
    assert!(open.escape.as_ref().is_some_and(|command| command.contains("14:15:00=luck:1")));
    assert_eq!(found.jumps(), [(open, sealed)]);

    let actors: Vec<_> = found.actors.iter().map(|one| (&*one.actor, counts(&one.share))).collect();
    assert_eq!(actors, [("master", (2, 10)), ("network", (3, 3))]);

    let helping = found.actions.iter().filter_map(|one| Some((&*one.action, one.last.as_ref()?)));
    let [("mesh-restart:off", left_out), ("delete-empty-service:now", taken)] =
        helping.collect::<Vec<_>>()[..]
    else {
        panic!("{:?}", found.actions)
    };
    assert_eq!((left_out.at, left_out.too_late), (960.0, None));
    let too_late = taken.too_late.expect("a later instant");
    assert!(taken.at < DEADLINE && DEADLINE <= too_late && too_late - taken.at < 45.0, "{taken:?}");
    assert_eq!((counts(&taken.with), counts(&taken.without)), ((0, 10), (10, 10)));
}

#[test]
fn run_below_the_severity_has_no_sealing() {
    assert_eq!(found(Severity::DataLoss), None);
}

#[test]
fn inconclusive_future_is_neither_an_escape_nor_a_prevention() {
    fn unchecked(request: &Request) -> Result<Outcome, String> {
        Ok(Outcome { inconclusive: vec!["no read".to_owned()], ..world(request)? })
    }
    let found = found_in(unchecked, Severity::Total).expect("an outage");
    assert_eq!(found.last_open(), None);
    assert_eq!(found.instants[0].share.runs, 2);
    assert!(!found.actions.is_empty() && found.actions.iter().all(|it| it.last.is_none()));
}
