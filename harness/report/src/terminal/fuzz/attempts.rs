//! Renders the table of the faults that a search tried.

use harness_explore::fuzz::SavedFinding;
use harness_scenario::lists::group_by;

use crate::terminal::table::Table;
use crate::terminal::text::{heading, paragraph};

pub(super) fn attempts(results: &[SavedFinding]) -> String {
    let searches = || results.iter().map(|it| it.search);
    let attempts = || searches().flat_map(|it| &it.attempts);
    let mut page = "\n".to_owned();
    heading(&mut page, "Faults tried");
    let columns = if searches().any(|it| it.simple.is_some()) { 5 } else { 4 };
    let heads = ["fault", "injected", "had an effect", "failing schedules", "tried alone on"];
    let (mut table, mut reasons) = (Table::new(&heads[..columns]), String::new());
    for group in group_by(attempts(), |a, b| a.kind == b.kind) {
        let kind = &group[0].kind;
        let idle = Vec::from_iter(group.iter().filter_map(|it| it.no_effect.as_ref()));
        let found = searches().filter_map(|it| it.found.as_ref());
        let failing = found.filter(|it| it.kinds().contains(&kind.as_str())).count();
        let alone = searches().filter_map(|it| it.simple.as_ref()).filter(|it| it.kind == *kind);
        let alone =
            Vec::from_iter(alone.map(|it| it.target.as_deref().unwrap_or("a random target")));
        let counts = [group.len(), group.len() - idle.len(), failing].map(|it| it.to_string());
        table.row([kind.clone()].into_iter().chain(counts).chain([alone.join("; ")]).take(columns));
        if let Some(same) = group_by(idle, |a, b| a == b).into_iter().max_by_key(Vec::len) {
            paragraph(&mut reasons, "    ", 6, &format!("{kind}: {}", same[0]));
        }
    }
    page += &table.text();
    let (all, idle) = (attempts().count(), attempts().filter(|it| it.no_effect.is_some()).count());
    let more = if idle > 0 { ". The most common reason for each kind:" } else { "" };
    paragraph(&mut page, "  ", 2, &format!("{idle} of {all} faults had no effect{more}"));
    page + &reasons
}
