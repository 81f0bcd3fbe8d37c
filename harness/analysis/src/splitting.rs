//! Estimates small probabilities by adaptive multilevel splitting (Cérou and Guyader, 2007), in the form for
//! scores with ties (Bréhier, Gazeau, Goudenège, Lelièvre and Rousset, 2016).
//!
//! Each round removes the half of a population with the lowest scores, and all with the same score as one of these. Each
//! removed path is replaced by a copy of a remaining one, which continues with other luck from the instant at which its
//! score first exceeded theirs. The weight of the population shrinks by the removed share.
//!
//! The estimate of a population is unbiased for any score that depends only on the past; a bad score only makes it vary
//! more. The interval comes from the variation between independent populations.

use harness_env::Rng;
use harness_env::rng::{derive, derive_n};
use serde::{Deserialize, Serialize};
use statrs::distribution::{ContinuousCDF, StudentsT};

/// The quantile of Student's t for the interval. Estimates of populations are so skewed that the usual
/// 0.975 covered the probability of the gambler's ruin in the tests in only 89 % of the cases.
const QUANTILE: f64 = 0.995;

/// A run.
pub trait Path: Clone {
    /// Returns the highest score that it reaches.
    fn score(&self) -> usize;
    /// Whether it fails. That counts as a score above all others, at its end.
    fn fails(&self) -> bool;
}

/// The request for a copy.
#[derive(Debug)]
pub struct Split<'p, P> {
    /// The path to copy.
    pub parent: &'p P,
    /// The copy is identical until the score has first exceeded this one.
    pub level: usize,
    /// Its luck from then on. No other copy has the same.
    pub luck: u64,
}

/// A probability with an interval of about 95 %.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Estimate {
    /// The mean of the populations.
    pub probability: f64,
    /// The interval. There is none without a failure, or with one population.
    pub interval: Option<(f64, f64)>,
    /// The estimate of each population.
    pub populations: Vec<f64>,
}

struct Population<P> {
    paths: Vec<P>,
    weight: f64,
}

impl<P: Path> Population<P> {
    /// Returns the highest score that the next round removes, unless the population is finished.
    fn level(&self, weight_min: f64) -> Option<usize> {
        let mut scores: Vec<usize> = self.paths.iter().map(rank).collect();
        scores.sort_unstable();
        let level = *scores.get((scores.len() / 2).checked_sub(1)?)?;
        (scores.last() > Some(&level) && self.weight > weight_min).then_some(level)
    }

    fn estimate(&self) -> f64 {
        let failing = self.paths.iter().filter(|path| path.fails()).count();
        self.weight * failing as f64 / self.paths.len().max(1) as f64
    }
}

fn rank(path: &impl Path) -> usize {
    if path.fails() { usize::MAX } else { path.score() }
}

/// Estimates the probability that a path fails, from populations of independent paths. `copy` executes the copies of a
/// round. A population ends when its weight is at most `weight_min`.
///
/// # Errors
/// The first one of `copy`.
pub fn estimate<P: Path, E>(
    populations: Vec<Vec<P>>,
    weight_min: f64,
    seed: u64,
    mut copy: impl FnMut(&[Split<'_, P>]) -> Result<Vec<P>, E>,
) -> Result<Estimate, E> {
    let mut populations: Vec<_> =
        populations.into_iter().map(|paths| Population { paths, weight: 1.0 }).collect();
    let mut luck = 0;
    while populations.iter().any(|one| one.level(weight_min).is_some()) {
        // The population, the parent and the level of each copy.
        let mut wanted = Vec::new();
        for (n, population) in populations.iter_mut().enumerate() {
            let Some(level) = population.level(weight_min) else { continue };
            let size = population.paths.len();
            population.paths.retain(|path| rank(path) > level);
            let kept = population.paths.len();
            population.weight *= kept as f64 / size as f64;
            for _ in kept..size {
                luck += 1;
                let mut rng = Rng::from_key(derive_n(derive(seed, "parent"), luck));
                let parent = rng.below(kept as u64) as usize;
                match population.paths[parent].score() > level {
                    true => wanted.push((n, parent, level, luck)),
                    // It passes the level only by its failure, so nothing is left to draw.
                    false => population.paths.push(population.paths[parent].clone()),
                }
            }
        }
        let split = |&(n, parent, level, luck): &(usize, usize, usize, u64)| Split {
            parent: &populations[n].paths[parent],
            level,
            luck,
        };
        let copies = copy(&wanted.iter().map(split).collect::<Vec<_>>())?;
        assert_eq!(copies.len(), wanted.len(), "a path for each split");
        for ((n, ..), path) in wanted.into_iter().zip(copies) {
            populations[n].paths.push(path);
        }
    }
    Ok(Estimate::of(populations.iter().map(Population::estimate).collect()))
}

impl Estimate {
    /// The interval is Student's on the logarithm of the mean, so it has no negative end.
    fn of(populations: Vec<f64>) -> Self {
        let n = populations.len() as f64;
        let probability = populations.iter().sum::<f64>() / n.max(1.0);
        let squares: f64 = populations.iter().map(|one| (one - probability).powi(2)).sum();
        let student = StudentsT::new(0.0, 1.0, n - 1.0).ok().filter(|_| squares > 0.0);
        let interval = student.map(|student| {
            let error = (squares / (n - 1.0) / n).sqrt() / probability;
            let factor = (student.inverse_cdf(QUANTILE) * error).exp();
            (probability / factor, (probability * factor).min(1.0))
        });
        Estimate { probability, interval, populations }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    /// A random walk from 1 that steps up with probability 1/3. Reaching [`GOAL`] is the failure.
    #[derive(Clone)]
    struct Gambler {
        best: usize,
    }

    const GOAL: usize = 17;
    /// The solution of the gambler's ruin: (2 − 1) / (2^17 − 1), or 7.6 in a million.
    const EXACT: f64 = 1.0 / ((1 << GOAL) - 1) as f64;

    fn play(mut money: usize, key: u64) -> Gambler {
        let (mut rng, mut best) = (Rng::from_key(key), money);
        while (1..GOAL).contains(&money) {
            money = if rng.chance(1.0 / 3.0) { money + 1 } else { money - 1 };
            best = best.max(money);
        }
        Gambler { best }
    }

    impl Path for Gambler {
        fn score(&self) -> usize {
            self.best
        }

        fn fails(&self) -> bool {
            self.best == GOAL
        }
    }

    fn ruin(seed: u64, weight_min: f64) -> Estimate {
        let first = |n: u64| play(1, derive_n(derive(seed, "first"), n));
        let populations = (0..10).map(|n| (n * 30..n * 30 + 30).map(first).collect()).collect();
        let copy = |splits: &[Split<'_, Gambler>]| {
            Ok::<_, Infallible>(
                splits.iter().map(|s| play(s.level + 1, derive_n(seed, s.luck))).collect(),
            )
        };
        estimate(populations, weight_min, seed, copy).expect("no error")
    }

    #[test]
    fn estimate_of_a_gamblers_ruin_is_unbiased_and_its_interval_covers() {
        let all: Vec<Estimate> = (0..400).map(|seed| ruin(seed, 1e-9)).collect();
        let mean = all.iter().map(|one| one.probability).sum::<f64>() / 400.0;
        assert!((mean / EXACT - 1.0).abs() < 0.05, "{mean} for {EXACT}");
        let covers = |one: &&Estimate| one.interval.is_some_and(|(a, b)| (a..b).contains(&EXACT));
        let covering = all.iter().filter(covers).count();
        println!("mean {}, {covering} of 400 intervals cover", mean / EXACT);
        assert!((372..400).contains(&covering), "{covering} of 400");
    }

    #[test]
    fn population_that_ends_at_its_weight_stays_unbiased() {
        let mean = (0..1000).map(|seed| ruin(seed, 1e-4).probability).sum::<f64>() / 1000.0;
        assert!((mean / EXACT - 1.0).abs() < 0.05, "{mean} for {EXACT}");
    }

    #[test]
    fn equal_scores_without_a_failure_give_no_interval() {
        let never = |_: &[Split<'_, Gambler>]| Err("no path is better than another");
        let found = estimate(vec![vec![Gambler { best: 3 }; 4]; 2], 1e-9, 0, never);
        assert_eq!(found.map(|found| (found.probability, found.interval)), Ok((0.0, None)));
    }
}
