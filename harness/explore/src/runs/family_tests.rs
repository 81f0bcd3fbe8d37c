//! Tests of families and of the search for luck, with a synthetic world.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;
use crate::fixtures::{folder, monzo};
use harness_scenario::outcome::{ActSpan, PoolState, fixtures};
use harness_scenario::recipe::Effect;
use harness_scenario::{Outcome, Request};

/// The rare event occurs if seed and luck add up to a multiple of 7, except with the fixed client.
fn world(request: &Request) -> Result<Outcome, String> {
    let recipe = request.settings.recipe(&request.scenario).map_err(|error| error.to_string())?;
    let luck = recipe.iter().map(|change| match change.effect {
        Effect::Luck { number, .. } => number,
        _ => 0,
    });
    let occurs = (request.seed + luck.sum::<u64>()).is_multiple_of(7)
        && request.settings.level("etcd-client") == "grpc-1.0.4";
    let (act, resource) = ("morning".to_owned(), "endpoints".to_owned());
    let pool = PoolState { act: act.clone(), resource, stuck: occurs, ..PoolState::default() };
    let acts = vec![ActSpan { name: act, start: -18_600.0, end: -18_400.0 }];
    Ok(Outcome { pools: vec![pool], acts, ..fixtures::outcome(request) })
}

/// Executes a family, and is lost after `rows_max` rows.
fn family(rows_max: usize) -> Box<ExecuteFamily<'static>> {
    Box::new(move |requests, receive| {
        let mut first = requests.iter().enumerate().take(rows_max);
        let _ = first.try_for_each(|(n, request)| match world(request) {
            Ok(outcome) => receive(n, outcome),
            Err(_) => ControlFlow::Break(()),
        });
    })
}

fn with_cache<T>(work: impl FnOnce(RunCache) -> T) -> T {
    let folder = folder("families");
    let result = work(RunCache::open(&folder, &monzo(), "build").expect("a cache"));
    std::fs::remove_dir_all(&folder).expect("the folder");
    result
}

#[test]
fn search_finds_the_first_luck_with_any_jobs_and_any_lost_family() {
    let settings = monzo().defaults();
    for (jobs, rows_max) in [(1, 99), (1, 2), (1, 0), (3, 99), (3, 1), (50, 99)] {
        let (family, from_start) = (family(rows_max), AtomicUsize::new(0));
        let counted = |request: &Request| {
            from_start.fetch_add(1, Ordering::Relaxed);
            world(request)
        };
        let (found, executed) = with_cache(|cache| {
            let runs = Runs::new(cache, counted, jobs, &NoProgress).with_families(&family);
            let found = luck_search::search(&runs, &[(&settings, 2), (&settings, 7)], 40);
            (found.expect("runs"), runs.stats().executed)
        });
        let found: Vec<_> = found.into_iter().flatten().collect();
        assert_eq!(found.iter().map(|one| one.tries).collect::<Vec<_>>(), [6, 1]);
        assert_eq!(found[0].settings.recipe_texts().collect::<Vec<_>>(), ["09:01:00=luck:5"]);
        assert_eq!(found[1].settings, settings);
        if jobs == 1 {
            let expected = 6usize.saturating_sub(rows_max) + 1usize.saturating_sub(rows_max);
            assert_eq!((executed, from_start.into_inner()), (7, expected));
        }
    }
}

#[test]
fn search_without_the_event_in_any_try_finds_nothing() {
    let found = with_cache(|cache| {
        let runs = Runs::new(cache, world, 2, &NoProgress);
        luck_search::search(&runs, &[(&monzo().defaults(), 1)], 6)
    });
    assert_eq!(found, Ok(vec![None]));
}

#[test]
fn with_a_search_of_luck_the_first_seeds_have_the_rare_event() {
    with_cache(|cache| {
        let runs = Runs::new(cache, world, 1, &NoProgress).with_luck_search(Some(10));
        let mut settings = monzo().defaults();
        let seeds = conditioned_seeds::select(&runs, &settings, 3, &[]).expect("seeds");
        assert_eq!((seeds.seeds, seeds.conditioned), (vec![0, 1, 2], true));
        let rows = runs.execute("", &[RunQuery::new(settings.clone(), 2, Extent::FullRun)]);
        let replay = &rows.expect("a row")[0].replay;
        assert!(replay.contains("--then") && replay.contains("09:01:00=luck:5"), "{replay}");

        settings.set(&monzo(), "etcd-client=grpc-1.0.5").expect("a level");
        let before = runs.stats().executed;
        let seeds = conditioned_seeds::select(&runs, &settings, 3, &[]).expect("seeds");
        assert_eq!((seeds.conditioned, runs.stats().executed - before), (false, 30));
    });
}
