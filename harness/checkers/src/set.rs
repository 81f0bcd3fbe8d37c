//! Sets: the last read returns every element that was acknowledged before it, and only elements that a client added.
//!
//! This is the checker `set` of Jepsen, with two differences. An element whose addition ended after the read began may
//! be missing, and one whose additions have all failed must be.

use std::collections::BTreeMap;

use crate::Violation;

/// The name in [`Violation::checker`].
pub const NAME: &str = "set";
/// The most elements that a violation names.
const NAMED_MAX: usize = 5;

/// What the read can expect of an addition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Addition {
    /// It certainly had no effect on the read.
    Failed,
    /// It may have had one.
    Possible,
    /// It was acknowledged before the read began.
    Acknowledged,
}

/// Compares the additions to the set `name` with the elements that a read has returned. Also returns the places of the
/// additions that the violations are about.
pub fn check<'e>(
    name: &str,
    additions: impl IntoIterator<Item = (&'e [u8], Addition)>,
    read: impl IntoIterator<Item = &'e [u8]>,
) -> (Vec<Violation>, Vec<usize>) {
    // The strongest addition of each element with its place among them, and whether the read has the element.
    let mut elements: BTreeMap<&[u8], (Addition, usize, bool)> = BTreeMap::new();
    for (place, (element, addition)) in additions.into_iter().enumerate() {
        let known = elements.entry(element).or_insert((addition, place, false));
        if addition > known.0 {
            *known = (addition, place, false);
        }
    }
    for element in read {
        elements.entry(element).or_insert((Addition::Failed, usize::MAX, false)).2 = true;
    }
    let mut places = Vec::new();
    let mut violation = |wanted, is_read, text: &dyn Fn(usize) -> String| {
        let found = elements.iter().filter(|(_, it)| (it.0, it.2) == (wanted, is_read));
        let mut found = Vec::from_iter(found.map(|(element, it)| (it.1, *element)));
        found.sort_unstable();
        places.extend(found.iter().map(|it| it.0).filter(|it| *it != usize::MAX));
        let named = found.iter().take(NAMED_MAX).map(|(_, it)| String::from_utf8_lossy(it));
        let more = if found.len() > NAMED_MAX { " and more" } else { "" };
        let text = format!("{}: {}{more}", text(found.len()), Vec::from_iter(named).join(", "));
        let data_loss = !is_read;
        (!found.is_empty()).then(|| Violation { checker: NAME.to_owned(), text, data_loss })
    };
    let all = elements.values().filter(|it| it.0 == Addition::Acknowledged).count();
    let lost = |count| format!("{name} has lost {count} of {all} acknowledged elements");
    let unexpected =
        |count| format!("{name} has elements that no client has added, {count} in all");
    let found = [
        violation(Addition::Acknowledged, false, &lost),
        violation(Addition::Failed, true, &unexpected),
    ];
    (found.into_iter().flatten().collect(), places)
}

#[cfg(test)]
mod tests {
    use super::Addition::{Acknowledged, Failed, Possible};
    use super::*;

    fn found(read: &[&str]) -> Vec<(String, bool)> {
        let additions = [
            ("b", Failed),
            ("b", Acknowledged),
            ("a", Acknowledged),
            ("c", Possible),
            ("d", Failed),
        ];
        let additions = additions.map(|(element, it)| (element.as_bytes(), it));
        let (found, _) = check("s", additions, read.iter().map(|it| it.as_bytes()));
        found.into_iter().map(|it| (it.text, it.data_loss)).collect()
    }

    #[test]
    fn possible_element_may_be_present_or_missing() {
        assert_eq!([found(&["a", "b"]), found(&["c", "b", "a", "a"])], [[], []]);
    }

    #[test]
    fn lost_elements_are_data_loss_and_unexpected_ones_are_not() {
        let lost = ("s has lost 2 of 2 acknowledged elements: b, a".to_owned(), true);
        let unexpected =
            ("s has elements that no client has added, 2 in all: d, x".to_owned(), false);
        assert_eq!(found(&["x", "d"]), [lost, unexpected]);
    }
}
