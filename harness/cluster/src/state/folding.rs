//! Fits the entries of a long run on one screen.

use std::collections::BTreeMap;
use std::time::Duration;

use super::journal::SHOWN_ENTRIES;
use super::report::Line;

/// This many entries from the first fault of chaos on are always shown.
const AFTER_A_FAULT: usize = 12;

/// Keeps only the first and the last of the entries that differ only in numbers, as in a crash loop. If that is
/// not enough, it keeps the first fault with its consequences, and the end.
pub(super) fn fold(lines: Vec<Line>, first_fault: Option<Duration>) -> Vec<Line> {
    if lines.iter().map(|line| line.text.lines().count()).sum::<usize>() <= SHOWN_ENTRIES {
        return lines;
    }
    let shape = |line: &Line| line.text.replace(|letter: char| letter.is_ascii_digit(), "");
    let mut groups = BTreeMap::<String, Vec<Line>>::new();
    for line in lines {
        groups.entry(shape(&line)).or_default().push(line);
    }
    let mut lines = Vec::new();
    for mut group in groups.into_values() {
        if let count @ 4.. = group.len() {
            group.drain(1..count - 1);
            group[1].text += &format!(" (the last of {count} such lines)");
        }
        lines.extend(group);
    }
    lines.sort_by_key(|line| line.id);

    let fault = lines.partition_point(|line| line.at < first_fault.unwrap_or_default());
    let end = lines.len().saturating_sub(SHOWN_ENTRIES - AFTER_A_FAULT);
    let is_shown = |index| index >= end || (fault..fault + AFTER_A_FAULT).contains(&index);
    let (mut shown, mut omitted) = (Vec::new(), 0);
    for (index, line) in lines.into_iter().enumerate() {
        if !is_shown(index) {
            omitted += 1;
            continue;
        }
        if omitted > 0 {
            let text = format!("({} earlier ones omitted)", std::mem::take(&mut omitted));
            shown.push(Line { text, ..line });
        }
        shown.push(line);
    }
    shown
}
