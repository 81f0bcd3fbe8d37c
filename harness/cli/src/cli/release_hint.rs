//! Suggests `--release` once per process when a search takes long in an unoptimised build.
//!
//! The hint never comes before the first periodic progress line is due, so short commands print the same in every build.

use std::sync::Once;

use indicatif::ProgressBar;

use super::output::{self, LINE_INTERVAL};

const TEXT: &str =
    "this build is not fully optimised; long searches are faster with `cargo run --release`";

/// Prints the hint above `bar` if it is due for a search that has run for `seconds`.
pub fn print_if_due(bar: &ProgressBar, seconds: f64) {
    static HINT: Hint = Hint::new(env!("ANATOMY_BUILD_PROFILE"));
    HINT.if_due(seconds, || bar.suspend(|| output::print_labelled("note", TEXT)));
}

struct Hint {
    profile: &'static str,
    printed: Once,
}

impl Hint {
    const fn new(profile: &'static str) -> Self {
        Hint { profile, printed: Once::new() }
    }

    fn if_due(&self, seconds: f64, print: impl FnOnce()) {
        if self.profile != "release" && seconds > LINE_INTERVAL {
            self.printed.call_once(print);
        }
    }
}

#[test]
fn hint_appears_once_after_a_minute_and_never_in_a_release_build() {
    for (profile, expected) in [("debug", &[61][..]), ("release", &[])] {
        let (hint, mut printed_at) = (Hint::new(profile), Vec::new());
        for seconds in [0, 59, 61, 62, 3600] {
            hint.if_due(f64::from(seconds), || printed_at.push(seconds));
        }
        assert_eq!(printed_at, expected, "{profile}");
    }
}
