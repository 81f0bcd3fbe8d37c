//! Groups queries into families: runs with a common beginning, which one worker executes.

use super::query::RunQuery;
use harness_scenario::lists::group_by;
use harness_scenario::{Course, Scenario};

/// The most runs of a family. Its worker then has at most six processes.
pub(super) const FAMILY_MAX: usize = 32;

/// Groups the queries at the indices `waiting`. Families are small enough to give each job one.
pub(super) fn group(
    scenario: &Scenario,
    queries: &[RunQuery],
    waiting: &[usize],
    jobs: usize,
) -> Vec<Vec<usize>> {
    let (mut courses, mut groups) = (Vec::new(), Vec::new());
    for &n in waiting {
        match Course::of(scenario, &queries[n].settings) {
            Ok(course) => courses.push((course, n)),
            Err(_) => groups.push(vec![n]),
        }
    }
    let shared = |n: &usize| (queries[*n].seed, &queries[*n].extent, &queries[*n].against);
    let families = group_by(courses, |(theirs, first), (course, n)| {
        shared(n) == shared(first) && course.has_beginning_of(theirs)
    });
    let size_max = waiting.len().div_ceil(jobs.max(1)).clamp(1, FAMILY_MAX);
    for mut family in families {
        family.sort();
        let size = family.len().div_ceil(family.len().div_ceil(size_max));
        groups.extend(family.chunks(size).map(|part| part.iter().map(|(_, n)| *n).collect()));
    }
    // A large family at the end would leave the other jobs idle.
    groups.sort_by_key(|group: &Vec<usize>| std::cmp::Reverse(group.len()));
    groups
}

/// Deals the indices of one search to `jobs` families in turn, so that all begin with early ones.
pub(super) fn deal(indices: &[usize], jobs: usize) -> Vec<Vec<usize>> {
    let jobs = jobs.max(1);
    let hands = indices.chunks(jobs * FAMILY_MAX).flat_map(|round| {
        (0..jobs.min(round.len()))
            .map(move |job| round[job..].iter().step_by(jobs).copied().collect())
    });
    hands.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::Extent;

    fn groups(runs: &[(&str, u64)], jobs: usize) -> Vec<Vec<usize>> {
        let scenario = harness_scenario::find("monzo-2017").expect("a built-in scenario");
        let query = |(given, seed): &(&str, u64)| {
            let mut settings = scenario.defaults();
            settings.set(&scenario, given).expect(given);
            RunQuery::new(settings, *seed, Extent::FullRun)
        };
        let queries: Vec<RunQuery> = runs.iter().map(query).collect();
        let mut groups = group(&scenario, &queries, &Vec::from_iter(0..runs.len()), jobs);
        groups.iter_mut().for_each(|group| group.sort_unstable());
        groups
    }

    #[test]
    fn family_has_one_seed_and_one_set_of_versions() {
        let runs =
            [("step.9=off", 1), ("linkerd=1.0.0", 1), ("mesh-restart=off", 1), ("step.9=off", 2)];
        assert_eq!(groups(&runs, 1), [vec![0, 2], vec![1], vec![3]]);
        assert_eq!(groups(&runs, 4).len(), 4);
    }

    #[test]
    fn family_is_divided_between_jobs_and_has_a_limit() {
        let sizes =
            |jobs| Vec::from_iter(groups(&[("step.9=off", 1); 40], jobs).iter().map(Vec::len));
        assert_eq!((sizes(1), sizes(4)), (vec![20, 20], vec![10; 4]));
    }

    #[test]
    fn tries_are_dealt_in_turn() {
        assert_eq!(deal(&[1, 2, 3, 4, 5], 2), [vec![1, 3, 5], vec![2, 4]]);
        assert_eq!(deal(&Vec::from_iter(0..33), 1)[1], [32]);
    }
}
