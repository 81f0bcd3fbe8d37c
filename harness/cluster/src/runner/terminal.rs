//! Prints past the test harness, which hides the output of a passing test.

use std::collections::BTreeSet;
use std::io::{self, Write};

use harness_env::Lock;

use super::settings::test_name;
use crate::model::observed::Tally;

/// Prints a line that the test harness shows even if the test passes or never ends.
pub(crate) fn print_uncaptured(line: &str) {
    _ = io::stderr().write_all(format!("{line}\n").as_bytes());
}

/// Reports the conditions that a single run has not met. That is no reason for it to fail.
pub(crate) fn print_unmet(tally: &Tally) {
    if let Some(names) = tally.unmet() {
        let test = test_name().unwrap_or("the test".to_owned());
        print_uncaptured(&format!("{test}: this run did not meet {names}"));
    }
}

/// Prints each warning once, however many seeds cause it.
pub(crate) fn print_warnings(warnings: &[String]) {
    static PRINTED: Lock<BTreeSet<String>> = Lock::new(BTreeSet::new());
    for warning in warnings.iter().filter(|it| PRINTED.lock().insert((*it).clone())) {
        print_uncaptured(&format!("warning: {warning}"));
    }
}
