//! The ratio of two means over the same seeds, with Fieller's confidence interval ("Some problems in
//! interval estimation", 1954).
//!
//! The interval contains each ratio r for which a t-test accepts that `numerator − r × denominator`
//! has the mean 0. It assumes that both means are about normally distributed.

use statrs::distribution::{ContinuousCDF, StudentsT};

/// Returns the 95 % interval for the ratio of the means of non-negative pairs (numerator,
/// denominator). None for fewer than two pairs, or if the denominator may be 0, so that the
/// interval has no upper end.
pub fn ratio_interval(pairs: &[(f64, f64)]) -> Option<(f64, f64)> {
    let n = pairs.len() as f64;
    let t = StudentsT::new(0.0, 1.0, n - 1.0).ok()?.inverse_cdf(0.975);
    let mean =
        |of: &dyn Fn(f64, f64) -> f64| pairs.iter().map(|(x, y)| of(*x, *y)).sum::<f64>() / n;
    let (top, bottom) = (mean(&|x, _| x), mean(&|_, y| y));
    let scale = t * t / (n - 1.0);
    // The ends are the roots of a r² − 2 b r + c.
    let a = bottom * bottom - scale * mean(&|_, y| (y - bottom).powi(2));
    let b = top * bottom - scale * mean(&|x, y| (x - top) * (y - bottom));
    let c = top * top - scale * mean(&|x, _| (x - top).powi(2));
    let half = (b * b - a * c).max(0.0).sqrt();
    (a > 0.0).then(|| (((b - half) / a).max(0.0), (b + half) / a))
}

/// Formats a ratio with its interval: `3.47 (2.10 to 5.02)`.
pub fn describe_ratio(ratio: f64, interval: Option<(f64, f64)>) -> String {
    match interval {
        Some((low, high)) => format!("{ratio:.2} ({low:.2} to {high:.2})"),
        None => format!("{ratio:.2} (no interval)"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The 97.5 % quantile of Student's t with four degrees of freedom, from its table.
    const T: f64 = 2.776;

    #[test]
    fn paired_t_statistic_is_at_its_quantile_at_both_ends() {
        let pairs = [(31.0, 9.0), (28.0, 11.0), (44.0, 12.0), (25.0, 8.0), (39.0, 10.0)];
        let (low, high) = ratio_interval(&pairs).expect("an interval");
        let t = |ratio: f64| {
            let differences = pairs.map(|(x, y)| x - ratio * y);
            let mean = differences.iter().sum::<f64>() / 5.0;
            let variance = differences.iter().map(|d| (d - mean).powi(2)).sum::<f64>() / 4.0;
            mean / (variance / 5.0).sqrt()
        };
        assert!((t(low) - T).abs() < 1e-3 && (t(high) + T).abs() < 1e-3, "{low} to {high}");
    }

    #[test]
    fn single_pair_or_uncertain_denominator_has_no_interval() {
        for pairs in [&[][..], &[(3.0, 1.0)], &[(3.0, 0.0), (3.0, 0.0), (3.0, 9.0)]] {
            assert_eq!(ratio_interval(pairs), None, "{pairs:?}");
        }
        assert_eq!(describe_ratio(3.0, ratio_interval(&[(6.0, 2.0); 4])), "3.00 (3.00 to 3.00)");
    }
}
