//! Decides from the losses of both versions whether one has grown, or whether that takes more seeds.
//!
//! A loss varies by a few seconds with the seed, and a comparison has dozens of experiments. So growth must be both
//! large enough to matter and too consistent for chance. Most experiments need one seed, and clear cases need few.

/// A loss must grow by this many seconds, and by this share.
const SECONDS_MIN: f64 = 5.0;
const SHARE_MIN: f64 = 0.25;
/// The growth must be this many standard errors above zero.
const CERTAINTY: f64 = 3.0;
/// From this many seeds on, the standard error itself is reliable.
const SEEDS_RELIABLE: usize = 8;
/// With this many seeds, the means decide.
pub(super) const SEEDS_MAX: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Growth {
    Clear,
    Undecided,
    None,
}

/// Returns by how much a loss must grow to count.
pub(in crate::interactions) fn margin(before: f64) -> f64 {
    SECONDS_MIN.max(before * SHARE_MIN)
}

/// Compares both versions, seed by seed. `None` is a run that is stuck or has a violation.
pub(super) fn judge(before: &[Option<f64>], after: &[Option<f64>], is_changed: bool) -> Growth {
    assert_eq!(before.len(), after.len(), "both versions run the same seeds");
    // An operation that used to be stuck lost nothing only because it did nothing, so that seed does not count.
    let usable = before.iter().zip(after).filter_map(|(old, new)| Some(((*old)?, *new)));
    let (old, new): (Vec<f64>, Vec<Option<f64>>) = usable.unzip();
    if 2 * old.len() <= before.len() {
        return Growth::None;
    }
    let finished = Vec::from_iter(new.iter().flatten().copied());
    let growth = match new.len() - finished.len() {
        0 => judge_losses(&old, &finished, is_changed),
        _ if is_changed && old.len() == before.len() => Growth::Clear,
        // The placement may be to blame.
        _ if new.len() == 1 => Growth::Undecided,
        broken if 2 * broken > new.len() => Growth::Clear,
        _ => Growth::None,
    };
    match growth {
        Growth::Undecided if before.len() >= SEEDS_MAX => Growth::None,
        growth => growth,
    }
}

/// A changed workload gets more seeds on slighter evidence.
fn judge_losses(before: &[f64], after: &[f64], is_changed: bool) -> Growth {
    let seeds = before.len();
    let differences = Vec::from_iter(before.iter().zip(after).map(|(old, new)| new - old));
    let growth = average(&differences);
    let margin = margin(average(before));
    if seeds == 1 {
        // One seed can miss a new loss that is shorter than the time between two requests.
        let is_suspicious =
            if is_changed { growth > 0.0 || before[0] == 0.0 } else { growth > margin / 2.0 };
        return if is_suspicious { Growth::Undecided } else { Growth::None };
    }
    let squares: f64 = differences.iter().map(|difference| (difference - growth).powi(2)).sum();
    let error = (squares / (seeds * (seeds - 1)) as f64).sqrt();
    let doubt = match seeds {
        ..SEEDS_RELIABLE => CERTAINTY * error,
        SEEDS_RELIABLE..SEEDS_MAX => error,
        _ => 0.0,
    };
    // An operation that never lost a request and now usually does is worse, however short the loss is.
    let lossy_seeds = after.iter().filter(|loss| **loss > 0.0).count();
    let starts_losing = before.iter().all(|loss| *loss == 0.0) && 2 * lossy_seeds >= seeds;
    let is_large = growth - doubt >= margin || starts_losing && seeds >= SEEDS_RELIABLE;
    if is_large && growth >= CERTAINTY * error {
        Growth::Clear
    } else if seeds < SEEDS_MAX && (starts_losing || growth + error >= margin) {
        Growth::Undecided
    } else {
        Growth::None
    }
}

fn average(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[test]
fn growth_must_be_large_and_consistent() {
    let repeated = |losses: [f64; 4], times| losses.repeat(times);
    for (before, after, expected) in [
        (vec![17.0], vec![19.0], Growth::None),
        (vec![17.0], vec![70.0], Growth::Undecided),
        (vec![17.0, 15.0], vec![70.0, 71.0], Growth::Clear),
        (vec![80.0; 4], vec![95.0; 4], Growth::None),
        (vec![2.0; 4], vec![6.0; 4], Growth::None),
        (vec![17.0; 4], vec![29.0, 19.0, 27.0, 23.0], Growth::Undecided),
        (vec![17.0; 8], repeated([29.0, 19.0, 27.0, 23.0], 2), Growth::Clear),
        (vec![17.0; 16], repeated([60.0, 10.0, 10.0, 12.0], 4), Growth::None),
        (vec![0.0; 4], vec![1.0, 2.0, 0.0, 1.5], Growth::Undecided),
        (vec![0.0; 8], repeated([1.0, 2.0, 0.0, 1.5], 2), Growth::Clear),
        (vec![0.0; 4], vec![1.0, 0.0, 0.0, 0.0], Growth::None),
    ] {
        assert_eq!(judge_losses(&before, &after, false), expected, "{before:?} to {after:?}");
    }
    assert_eq!(judge_losses(&[17.0], &[17.5], true), Growth::Undecided);
    assert_eq!(judge_losses(&[0.0], &[0.0], true), Growth::Undecided);
    assert_eq!(judge_losses(&[0.0; 4], &[0.0; 4], true), Growth::None);
}

#[test]
fn seed_that_was_stuck_before_hides_no_regression() {
    // `-` is stuck, and a digit is a loss in tens of seconds.
    let runs = |text: &str| {
        Vec::from_iter(text.chars().map(|run| Some(10.0 * f64::from(run.to_digit(10)?))))
    };
    for (before, after, is_changed, expected) in [
        ("-", "6", true, Growth::None),
        ("0", "-", true, Growth::Clear),
        ("0", "-", false, Growth::Undecided),
        ("0000", "-000", false, Growth::None),
        ("000-", "666-", true, Growth::Clear),
        ("000-", "----", true, Growth::Clear),
        ("000-", "-000", true, Growth::None),
        ("0-0-", "6666", true, Growth::None),
    ] {
        assert_eq!(judge(&runs(before), &runs(after), is_changed), expected, "{before} to {after}");
    }
}
