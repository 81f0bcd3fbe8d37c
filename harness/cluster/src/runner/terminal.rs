//! Prints past the test harness, which hides the output of a passing test.

use std::collections::BTreeSet;
use std::io::{self, Write};

use harness_env::Lock;

/// Prints a line that the test harness shows even if the test passes or never ends.
pub(crate) fn print_uncaptured(line: &str) {
    _ = io::stderr().write_all(format!("{line}\n").as_bytes());
}

/// Prints each warning once, however many seeds cause it.
pub(crate) fn print_warnings(warnings: &[String]) {
    static PRINTED: Lock<BTreeSet<String>> = Lock::new(BTreeSet::new());
    for warning in warnings.iter().filter(|it| PRINTED.lock().insert((*it).clone())) {
        print_uncaptured(&format!("warning: {warning}"));
    }
}
