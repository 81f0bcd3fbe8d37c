//! Triggers with known effects: the search must report only those whose failure outlasts them.

use std::collections::BTreeSet;

use super::*;
use crate::fuzz::tests::{Caches, over};
use harness_scenario::outcome::{ActSpan, RunRecord, Sample, Severity};
use harness_scenario::{Outcome, Request, Scenario};

/// Any step causes an outage. It stays after a slow link, and during a restart of the mesh, which
/// never ends.
fn stand_in(request: &Request) -> Result<Outcome, String> {
    let mut steps = crate::fixtures::steps(request, false);
    for step in &mut steps {
        let length = step.action_in(&request.scenario).and_then(triggers::own_length);
        step.ended = (step.action != "restart-mesh").then_some(step.due + length.unwrap_or(0.0));
    }
    let stays = steps.iter().any(|step| step.action == "slow-link" || step.ended.is_none());
    let mut samples = Vec::new();
    for journey in &request.scenario.workload.journeys {
        samples.extend((0..2400).step_by(10).map(|at| Sample {
            journey: journey.name.as_str().into(),
            at: f64::from(at),
            ok: steps.is_empty() || (at >= 2000 && !stays),
        }));
    }
    let acts = vec![ActSpan { name: "afternoon".to_owned(), start: 0.0, end: 2400.0 }];
    Ok(Outcome::of(request, RunRecord { samples, acts, steps, ..RunRecord::default() }))
}

#[test]
#[ignore = "slow"]
fn only_failures_that_outlast_their_triggers_are_found_and_shrunk() {
    let (plan, caches) = (over("ordinary-day"), Caches::new());
    let search = LastingSearch::new(&plan, None).expect("a long act");
    let open = |changed: &Arc<Scenario>, _| Ok(caches.runs(&caches.folder, changed, stand_in));
    let mut cases = BTreeSet::new();
    for seed in 0..30 {
        let has = |kind| search.draw(seed).injections.iter().any(|one| one.kind == kind);
        let case = (has("slow link"), has("mesh restart"));
        let found = search.fuzz_seed(seed, &open, &|| false).expect("a result").found;
        assert_eq!(found.is_some(), case == (true, false), "seed {seed}");
        cases.insert(case);
        let Some(found) = found else { continue };
        assert_eq!((found.kinds(), found.minimal), (vec!["slow link"], true));
        assert_eq!(found.failure, Failure::Lasting(Severity::Partial));
        assert_eq!(found.text.matches("[[step]]").count(), 1, "one of the three zones");
    }
    assert!(cases.len() >= 3 && cases.contains(&(true, false)), "{cases:?}");
}

#[test]
fn every_part_of_a_schedule_ends_before_the_quiet_time() {
    for (name, begins) in [("ordinary-day", 1440.0), ("quiet-etcd", 180.0), ("grafana-2020", 684.0)]
    {
        let plan = over(name);
        let search = LastingSearch::new(&plan, None).expect("a long act");
        for seed in 0..40 {
            let schedule = search.draw(seed);
            assert!(!schedule.injections.is_empty() && schedule == search.draw(seed));
            schedule.apply_to(&plan.source, &plan.scenario).expect("a valid scenario");
            for part in schedule.injections.iter().flat_map(split) {
                assert!(part.at + triggers::length(&part.steps).expect("an end") < begins);
            }
        }
    }
}

#[test]
fn quiet_time_that_is_too_short_or_too_long_is_rejected() {
    let plan = over("quiet-etcd");
    let error = |seconds| LastingSearch::new(&plan, Some(Duration::from_secs(seconds))).err();
    assert!(error(119).expect("too short").contains("at least 2 min"));
    assert!(error(241).expect("too long").contains("lasts 5 min"));
    assert_eq!((error(120), error(240)), (None, None));
}

#[test]
fn own_fault_that_reaches_into_the_quiet_time_is_rejected() {
    let check = |duration: &str| {
        let (mut plan, caches) = (over("ordinary-day"), Caches::new());
        plan.source.text += &format!(
            "[[step]]\nact = 'afternoon'\nat = '+20m'\nactor = 'chance'\naction = 'pause'\n\
             on = 'node-1'\nduration = '{duration}'\n"
        );
        plan.scenario = Arc::new(plan.source.parse().expect("a valid scenario"));
        let runs = caches.runs(&caches.folder, &plan.scenario, stand_in);
        LastingSearch::new(&plan, None)?.check_quiet_time(0, &runs)
    };
    assert_eq!(check("3m"), Ok(()));
    assert!(check("5m").expect_err("a late end").contains("pause at 14:20"));
}
