//! Random numbers from named streams.
//!
//! Each use has a stream of its own, keyed by seed, process and name. Removing one cause from a run
//! therefore changes no other draw.
//!
//! `log`, `exp` and `cos` come from `libm`: the C library picks a variant by CPU, and the variants
//! differ in the last bit.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::luck::Luck;

/// Mixes a name into a stream key.
pub fn derive(key: u64, name: &str) -> u64 {
    xxh3_64_with_seed(name.as_bytes(), key)
}

/// Mixes a number into a stream key.
pub fn derive_n(key: u64, n: u64) -> u64 {
    xxh3_64_with_seed(&n.to_le_bytes(), key)
}

/// A random stream. Its generator, xoshiro256++, has the same sequence on all platforms.
#[derive(Clone, Debug)]
pub struct Rng {
    generator: Xoshiro256PlusPlus,
    origin: Option<Origin>,
}

/// The key and the luck from which a stream starts again.
#[derive(Clone, Debug)]
struct Origin {
    key: u64,
    luck: Luck,
    /// The value of `luck` at the last start.
    value: u64,
}

impl Rng {
    /// Starts the stream of `key`.
    pub fn from_key(key: u64) -> Self {
        Rng { generator: Xoshiro256PlusPlus::seed_from_u64(key), origin: None }
    }

    /// Starts the stream of `key`, which starts again with other numbers after each change of `luck`.
    pub fn with_luck(key: u64, luck: Luck) -> Self {
        let started = Rng::from_key(luck.key(key));
        Rng { origin: Some(Origin { key, value: luck.value(), luck }), ..started }
    }

    fn generator(&mut self) -> &mut Xoshiro256PlusPlus {
        if let Some(origin) = &mut self.origin
            && origin.value != origin.luck.value()
        {
            origin.value = origin.luck.value();
            self.generator = Xoshiro256PlusPlus::seed_from_u64(origin.luck.key(origin.key));
        }
        &mut self.generator
    }

    /// Draws 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.generator().random()
    }

    /// Draws uniformly from `0..n`. Returns 0 if `n` is 0.
    pub fn below(&mut self, n: u64) -> u64 {
        if n == 0 { 0 } else { self.generator().random_range(0..n) }
    }

    /// Draws uniformly from `0.0..1.0`.
    pub fn unit(&mut self) -> f64 {
        self.generator().random()
    }

    /// Returns true with probability `p`. It draws even if `p` is 0 or 1, so that another
    /// probability does not shift the rest of the stream.
    pub fn chance(&mut self, p: f64) -> bool {
        self.unit() < p
    }

    /// Draws uniformly from `range`, in nanoseconds. Returns the start of an empty range.
    pub fn duration(&mut self, range: Range<Duration>) -> Duration {
        let width = range.end.saturating_sub(range.start).as_nanos() as u64;
        range.start + Duration::from_nanos(self.below(width))
    }

    /// Draws from an exponential distribution: the gaps of a Poisson process.
    pub fn exponential(&mut self, mean: Duration) -> Duration {
        mean.mul_f64(-libm::log(1.0 - self.unit()))
    }

    /// Draws from a lognormal distribution whose logarithm has the standard deviation `sigma`
    /// (Box-Muller transform).
    pub fn lognormal(&mut self, median: Duration, sigma: f64) -> Duration {
        let radius = (-2.0 * libm::log(1.0 - self.unit())).sqrt();
        let normal = radius * libm::cos(std::f64::consts::TAU * self.unit());
        median.mul_f64(libm::exp(sigma * normal))
    }

    /// Draws an element, or returns `None` if there is none.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.below(items.len() as u64) as usize)
    }

    /// Puts `items` in random order (Fisher-Yates).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for i in (1..items.len()).rev() {
            items.swap(i, self.below(i as u64 + 1) as usize);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_depends_only_on_its_key() {
        let (mut a, mut b) = (Rng::from_key(7), Rng::from_key(7));
        assert!((0..100).all(|_| a.bits() == b.bits()));
        assert_ne!(Rng::from_key(7).bits(), Rng::from_key(8).bits());
    }

    #[test]
    fn streams_with_different_names_differ() {
        let keys = ["a", "b", "ab", ""].map(|name| derive(1, name));
        let distinct: std::collections::BTreeSet<_> = keys.iter().collect();
        assert_eq!(distinct.len(), keys.len());
    }

    #[test]
    fn random_sequence_has_fixed_values() {
        let mut rng = Rng::from_key(derive(42, "election"));
        let drawn: [u64; 4] = std::array::from_fn(|_| rng.below(1000));
        assert_eq!(drawn, [917, 634, 475, 793], "the digests of recorded runs are no longer valid");
    }

    #[test]
    fn random_times_have_the_same_bits_on_every_platform() {
        let mut rng = Rng::from_key(9);
        let median = Duration::from_secs(1 << 20);
        let digest = (0..1000).fold(0, |digest, _| {
            let times = [rng.exponential(median), rng.lognormal(median, 0.5)];
            times.iter().fold(digest, |digest, time| derive_n(digest, time.as_nanos() as u64))
        });
        assert_eq!(
            digest, 3_396_791_019_297_172_082,
            "the digests of recorded runs are no longer valid"
        );
    }

    #[test]
    fn shuffle_keeps_every_element() {
        let mut items: Vec<u32> = (0..50).collect();
        Rng::from_key(3).shuffle(&mut items);
        assert_ne!(items, (0..50).collect::<Vec<_>>());
        items.sort_unstable();
        assert_eq!(items, (0..50).collect::<Vec<_>>());
    }

    #[test]
    fn lognormal_times_have_the_given_median_and_deviation() {
        let mut rng = Rng::from_key(6);
        let draw = |_| rng.lognormal(Duration::from_secs(60), 0.5).as_secs_f64();
        let mut times: Vec<f64> = (0..10_000).map(draw).collect();
        times.sort_by(f64::total_cmp);
        // 68.3 % of a normal distribution is within one standard deviation of its median.
        for (rank, factor) in [(1_587, (-0.5f64).exp()), (5_000, 1.0), (8_413, 0.5f64.exp())] {
            let off = times[rank] / (60.0 * factor);
            assert!((0.96..1.04).contains(&off), "{rank}: {off}");
        }
    }

    #[test]
    fn exponential_times_have_the_given_mean() {
        let mut rng = Rng::from_key(5);
        let total: Duration = (0..10_000).map(|_| rng.exponential(Duration::from_secs(1))).sum();
        assert!((9_500.0..10_500.0).contains(&total.as_secs_f64()), "{total:?}");
    }
}
