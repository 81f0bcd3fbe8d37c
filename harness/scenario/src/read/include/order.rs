//! Sorts merged lists by time, because a file cannot place its entries between the included ones.
//!
//! A list that is already in a valid order stays as it is, so its steps keep their numbers. So does
//! a list with an invalid time, which a later check reports.

use std::collections::BTreeMap;
use std::time::Duration;

use harness_env::WallTime;
use toml::Spanned;
use toml::de::DeValue;

use super::Sources;
use crate::read::acts;
use crate::read::document::Document;
use crate::read::file::File;
use crate::read::values::time_text;
use crate::settings::step_time;
use crate::{Act, Calendar};

/// Sorts the lists of `document` that have included entries. `file` is the document's content.
/// Returns whether anything moved.
pub(super) fn sort_by_time(document: &mut Document<'_>, file: &File, sources: &Sources) -> bool {
    let Ok(calendar) = Calendar::new(&time_text(&file.time_zero)) else { return false };
    let moment = |text: &str| calendar.moment(text, calendar.zero()).ok();
    let mut sort = |key: &str, times: &dyn Fn() -> Option<Vec<WallTime>>| {
        if let Some(DeValue::Array(list)) =
            document.root.get_mut().get_mut(key).map(Spanned::get_mut)
            && list.iter().any(|entry| sources.is_included(&entry.span()))
            && let Some(times) = times()
            && !times.is_sorted()
        {
            let mut entries: Vec<_> = times.into_iter().zip(list.to_vec()).collect();
            entries.sort_by_key(|(time, _)| *time);
            *list = entries.into_iter().map(|(_, entry)| entry).collect();
            return true;
        }
        false
    };
    let moved = [
        sort("act", &|| file.act.iter().map(|it| moment(&time_text(&it.starts))).collect()),
        sort("step", &|| unordered_step_times(file, &calendar)),
        sort("phase", &|| file.phase.iter().map(|it| moment(it.starts.get_ref())).collect()),
        sort("reference", &|| file.reference.iter().map(|it| moment(it.at.get_ref())).collect()),
    ];
    moved.contains(&true)
}

/// Returns the time of each step, if the steps of some act are out of order.
fn unordered_step_times(file: &File, calendar: &Calendar) -> Option<Vec<WallTime>> {
    let mut by_name: BTreeMap<&String, (Act, Duration)> = BTreeMap::new();
    for act in &file.act {
        by_name.insert(act.name.get_ref(), (acts::act(act, calendar).ok()?, Duration::ZERO));
    }
    let (mut times, mut is_unordered) = (Vec::new(), false);
    for step in &file.step {
        let (act, previous) = by_name.get_mut(step.act.get_ref())?;
        let at = step_time::parse(calendar, act, step.at.get_ref())?;
        is_unordered |= at < std::mem::replace(previous, at);
        times.push(act.starts.plus(at));
    }
    is_unordered.then_some(times)
}
