//! Plans the loss of a whole zone, alone and together with one host elsewhere.

use std::time::Duration;

use super::candidate::{Candidate, Passed, Planned};
use crate::model::schedule::{Fault, Moment, ZONE};
use crate::search::shared::counter::log;
use crate::search::shared::durations::Durations;
use crate::search::shared::points::Point;

const ZONE_COST: u32 = 1;
const ONE_MORE_COST: u32 = 2;

/// Returns the long outages at the start of chaos. The other stages try further moments and durations.
pub(super) fn outages(baseline: &Passed, durations: Durations) -> Vec<Planned> {
    let Passed { schedule, trace, .. } = baseline;
    let points = trace.points.iter().filter(|point| point.moment == Moment::Time(Duration::ZERO));
    let (zones, hosts): (Vec<&Point>, _) = points.partition(|it| it.victim.starts_with(ZONE));
    let mut all = Vec::new();
    for point in zones {
        let choices = durations.choices(point, trace).into_iter();
        for choice in choices.filter(|choice| choice.duration == durations.long) {
            let alone =
                Candidate { base: schedule, point, choice, cost: ZONE_COST, overlaps: false };
            let alone = all.push_mut(alone.plan(durations)).clone();
            let is_elsewhere =
                |zone: &String| !zone.is_empty() && point.victim != format!("{ZONE}{zone}");
            let others = hosts.iter().filter(|host| {
                trace.victims.get(&host.victim).is_some_and(is_elsewhere)
                    && host.actions.contains(&choice.action)
            });
            for (nth, host) in (0..).zip(others) {
                let mut pair = alone.clone();
                let second =
                    Fault { victim: host.victim.clone(), ..pair.schedule.faults[0].clone() };
                pair.schedule.faults.push(second);
                pair.origin.cost = ONE_MORE_COST + 2 * log(nth);
                all.push(pair);
            }
        }
    }
    all
}
