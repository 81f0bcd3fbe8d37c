//! Ranks the visits of points at which a thread could stall.
//!
//! A race needs a thread that has looked at shared data and is about to act on it, and a rival that uses the same data.
//! So a visit ranks first if it follows another one of its thread without a wait, and another thread uses its lock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::points::Class;
use crate::model::schedule::Moment;

/// What a run has learnt about stalls.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Stalls {
    pub rivals: Rivals,
    /// The most promising first. Only a run that watches threads has any.
    pub points: Vec<StallPoint>,
    /// The kinds of points of each victim, as a summary names them.
    pub kinds: BTreeMap<String, BTreeSet<String>>,
}

/// What could overtake a stalled thread.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Rivals {
    /// No real program may stall.
    #[default]
    None,
    Processes,
    Threads,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StallPoint {
    pub victim: String,
    pub moment: Moment,
    pub class: Class,
    pub cost: u32,
    /// Whether it deserves a run that another kind of fault could have.
    pub is_promising: bool,
    /// How much later another thread has used the same lock, if one has.
    pub rival: Option<Duration>,
}

#[cfg(feature = "programs")]
pub(crate) use ranking::{Visited, rank};

#[cfg(feature = "programs")]
mod ranking {
    use super::*;
    use crate::search::shared::counter::Counter;

    /// The cost of a visit whose lock no other thread uses. Tasks can share a thread, so it is not ruled out.
    const UNSHARED_COST: u32 = 3;
    const PROMISING_COST_MAX: u32 = 4;
    const PROMISING_REPEATS: u32 = 6;
    const POINTS_MAX: usize = 2000;

    /// See [`harness_vtime::Visit`].
    pub(crate) struct Visited {
        pub victim: String,
        pub moment: Moment,
        pub at: Duration,
        /// It is low in the program's own code.
        pub cost: u32,
        pub is_call: bool,
        pub site: u64,
        pub thread: u64,
        pub object: u64,
        pub turn: u64,
    }

    pub(crate) fn rank(visits: &[Visited]) -> Vec<StallPoint> {
        let mut uses = BTreeMap::<_, Vec<_>>::new();
        for (index, visit) in visits.iter().enumerate() {
            uses.entry((&visit.victim, visit.object)).or_default().push((index, visit));
        }
        uses.retain(|_, all| all.iter().any(|(_, it)| it.thread != all[0].1.thread));
        let (mut latest, mut repeats, mut points) =
            (BTreeMap::new(), Counter::default(), Vec::new());
        for (index, visit) in visits.iter().enumerate() {
            let previous = latest
                .insert((&visit.victim, visit.thread), visit)
                .filter(|it| it.turn == visit.turn);
            let class = Class::of((&visit.victim, visit.site, previous.map(|it| it.site)));
            let (earlier, shared) = (repeats.next(class), uses.get(&(&visit.victim, visit.object)));
            if earlier >= PROMISING_REPEATS && !earlier.is_power_of_two() && visit.cost > 0 {
                continue;
            }
            let follows_look = previous.is_some_and(|it| visit.is_call || !it.is_call);
            let cost = visit.cost + u32::from(!follows_look) + shared.map_or(UNSHARED_COST, |_| 0);
            let later =
                shared.map_or(&[][..], |all| &all[all.partition_point(|(own, _)| *own <= index)..]);
            let rival = later.iter().find(|(_, it)| it.thread != visit.thread);
            points.push(StallPoint {
                victim: visit.victim.clone(),
                moment: visit.moment.clone(),
                class,
                cost: cost + (earlier + 1).ilog2(),
                is_promising: cost <= PROMISING_COST_MAX && earlier < PROMISING_REPEATS,
                rival: rival.map(|(_, it)| it.at - visit.at),
            });
        }
        points.sort_by_key(|point| (!point.is_promising, point.cost));
        points.truncate(POINTS_MAX);
        points
    }

    #[test]
    fn second_use_of_a_shared_lock_ranks_first() {
        use crate::model::schedule::Call;
        // Each is a site, a thread, a lock and a turn, one second after the other.
        let visits = [[1, 1, 7, 1], [2, 1, 9, 1], [3, 1, 7, 1], [1, 2, 7, 2], [3, 2, 7, 2]];
        let visits = (0..).zip(visits).map(|(second, [site, thread, object, turn])| Visited {
            victim: "api".to_owned(),
            moment: Moment::Call(second, Call::Point(String::new())),
            at: Duration::from_secs(second.into()),
            cost: 0,
            is_call: false,
            site,
            thread,
            object,
            turn,
        });
        let ranked = rank(&Vec::from_iter(visits)).into_iter().map(|point| {
            let Moment::Call(second, _) = point.moment else { unreachable!() };
            (second, point.cost, point.rival.unwrap_or_default().as_secs())
        });
        assert_eq!(Vec::from_iter(ranked), [(2, 0, 1), (4, 0, 0), (0, 1, 3), (3, 2, 0), (1, 3, 0)]);
    }
}
