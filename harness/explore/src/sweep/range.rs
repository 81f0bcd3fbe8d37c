//! Ranges of numbers, and the cells that they span.

use harness_scenario::{Scenario, known_names, suggest};

/// The number of cells in a sweep, and in the maps of a report.
pub const CELLS_MAX: usize = 10_000;

const FORMS: &str = "expected NAME=FROM..TO:STEP or NAME=A,B,C, for example workers=3..9:2";

/// The values that a sweep gives to a number.
#[derive(Clone, Debug, PartialEq)]
pub struct NumberRange {
    name: String,
    values: Vec<f64>,
}

impl NumberRange {
    /// Parses `NAME=FROM..TO:STEP`, which includes `TO`, or `NAME=A,B,C`.
    ///
    /// # Errors
    /// The text has neither form, or the scenario does not allow the name or one of the values.
    pub fn parse(scenario: &Scenario, text: &str) -> Result<Self, String> {
        let (name, values) = text.split_once('=').ok_or(FORMS)?;
        let name = usual_spelling(name);
        check_declared(scenario, &name)?;
        let mut values = match values.split_once("..") {
            Some((from, rest)) => {
                let no_step = || format!("the step is missing; {FORMS}");
                let (to, step) = rest.split_once(':').ok_or_else(no_step)?;
                steps(number(from)?, number(to)?, number(step)?)?
            }
            None => values.split(',').map(number).collect::<Result<_, _>>()?,
        };
        values.sort_by(f64::total_cmp);
        if let Some(twice) = values.windows(2).find(|two| two[0] == two[1]) {
            return Err(format!("the value {} occurs twice", twice[0]));
        }
        let (range, mut settings) = (NumberRange { name, values }, scenario.defaults());
        for given in range.assignments() {
            let set = settings.set(scenario, &given);
            set.map_err(|error| format!("{}; {}", error.message, error.help))?;
        }
        Ok(range)
    }

    /// Returns the name of the number.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether `NAME=…` names this number.
    pub fn is_set_by(&self, given: &str) -> bool {
        given.split_once('=').is_some_and(|(name, _)| usual_spelling(name) == self.name)
    }

    fn assignments(&self) -> impl Iterator<Item = String> {
        self.values.iter().map(|value| format!("{}={value}", self.name))
    }
}

/// Returns every combination of values, as arguments of `--set`. Without ranges it is one empty cell.
///
/// # Errors
/// A number has two ranges, or there are more than [`CELLS_MAX`] cells.
pub fn cells(ranges: &[NumberRange]) -> Result<Vec<Vec<String>>, String> {
    let counts = ranges.iter().map(|range| range.values.len());
    if counts.clone().fold(1, usize::saturating_mul) > CELLS_MAX {
        let counts: Vec<String> = counts.map(|count| count.to_string()).collect();
        return Err(format!("{} cells exceed the limit of {CELLS_MAX}", counts.join(" × ")));
    }
    let mut cells: Vec<Vec<String>> = vec![Vec::new()];
    for (n, range) in ranges.iter().enumerate() {
        if ranges[..n].iter().any(|earlier| earlier.name == range.name) {
            return Err(format!("`{}` has two ranges; combine them into one list", range.name));
        }
        let extend =
            |cell: Vec<String>| range.assignments().map(move |one| [&cell[..], &[one]].concat());
        cells = cells.into_iter().flat_map(extend).collect();
    }
    Ok(cells)
}

fn usual_spelling(name: &str) -> String {
    known_names::current(&name.trim().to_lowercase().replace('_', "-")).to_owned()
}

fn check_declared(scenario: &Scenario, name: &str) -> Result<(), String> {
    let names: Vec<&str> = scenario.numbers.iter().map(|number| number.name.as_str()).collect();
    if names.contains(&name) {
        return Ok(());
    }
    let help = if scenario.factors.iter().any(|factor| factor.name == name) {
        "it is a factor, so use --set to select its level".to_owned()
    } else if names.is_empty() {
        "declare it in a [[number]] table".to_owned()
    } else {
        suggest::allowed(name, names)
    };
    Err(format!("`{}` has no number `{name}`; {help}", scenario.name))
}

fn number(text: &str) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(value) if value.is_finite() => Ok(value),
        _ if text.trim().is_empty() => Err(format!("a value is missing; {FORMS}")),
        _ => Err(format!("`{text}` is not a plain number (units are not allowed); {FORMS}")),
    }
}

fn steps(from: f64, to: f64, step: f64) -> Result<Vec<f64>, String> {
    if step <= 0.0 {
        return Err("the step must be greater than 0".to_owned());
    }
    if to < from {
        return Err(format!("{from}..{to} is an empty range: TO must be at least FROM"));
    }
    // Fourteen digits turn 3 × 0.1 into 0.3, the value that `--set` and a list give.
    let rounded = |value: f64| format!("{value:.13e}").parse().unwrap_or(value);
    let all = (0..=CELLS_MAX).map(|n| rounded(from + n as f64 * step));
    let values: Vec<f64> = all.take_while(|value| *value <= rounded(to)).collect();
    if values.len() > CELLS_MAX {
        return Err(format!("it has more than {CELLS_MAX} values; choose a larger step"));
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::monzo;

    fn spanned(texts: &[&str]) -> Result<Vec<String>, String> {
        let ranges = texts.iter().map(|text| NumberRange::parse(&monzo(), text));
        let cells = cells(&ranges.collect::<Result<Vec<_>, _>>()?)?;
        Ok(cells.iter().map(|cell| cell.join(" ")).collect())
    }

    #[test]
    fn range_includes_its_end_and_equals_the_list_of_its_values() {
        for (range, list) in [
            ("preemption=0..0.3:0.1", "preemption=0,0.1,0.2,0.3"),
            ("workers=3..8:2", "Workers = 7, 3, 5"),
            ("workers=4..4:1", "workers=4"),
        ] {
            assert_eq!(spanned(&[range]).expect(range), spanned(&[list]).expect(list));
        }
    }

    #[test]
    fn cells_are_all_combinations_up_to_the_limit() {
        let cells = spanned(&["workers=3,4", "reaction=0,9"]).expect("cells");
        assert_eq!(cells[1..3], ["workers=3 reaction=9", "workers=4 reaction=0"]);
        let most = spanned(&["workers=3..102:1", "reaction=1..100:1"]).expect("cells");
        assert_eq!((cells.len(), most.len()), (4, CELLS_MAX));
    }

    #[test]
    fn wrong_range_is_rejected_with_its_cause() {
        for (texts, cause) in [
            ("workers", "expected NAME=FROM..TO:STEP"),
            ("workers=", "a value is missing"),
            ("workers=3..9", "the step is missing"),
            ("workers=3..9:0", "greater than 0"),
            ("workers=9..3:1", "is an empty range"),
            ("workers=3..4:0.5", "cannot be `3.5`; expected an integer"),
            ("workers=1,3", "from 3 to 200"),
            ("workers=3,4,3", "3 occurs twice"),
            ("reaction=5s", "`5s` is not a plain number"),
            ("reaction=0..inf:1", "`inf` is not a plain number"),
            ("preemption=0..1:1e-300", "more than 10000 values"),
            ("worker=3", "workers"),
            ("linkerd=1,2", "it is a factor"),
            ("workers=3 workers=4", "two ranges"),
            ("workers=3..102:1 reaction=0..100:1", "100 × 101 cells"),
        ] {
            let error = spanned(&Vec::from_iter(texts.split(' '))).expect_err(texts);
            assert!(error.contains(cause), "{texts}: {error}");
        }
    }
}
