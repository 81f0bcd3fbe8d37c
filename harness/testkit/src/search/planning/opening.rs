//! Chooses the first schedules of a search. A pull request can afford about sixty, so they have to reach every kind of
//! fault and as many distinct writes as possible.
//!
//! Five lanes take turns: kills, errors at writes, late watches, errors at reads, and the other kinds. Each takes its
//! most promising moment, and among equal ones a write that no fault has struck. The kinds that no lane has reached get
//! the last places before the sixtieth.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::order::class;
use crate::search::record::history::{Entry, Kind};
use crate::search::record::injection::Fault::{self, *};

/// The number of schedules by which every kind of fault has had its turn, and the number of follow-ups among them.
pub(crate) const OPENING: usize = 60;
pub(crate) const FOLLOW_UPS: usize = 5;
/// The number of steps that count as different, and of moments of one class in a step that a lane takes.
const STEPS_MAX: usize = 6;
const MOMENTS_MAX: usize = 4;
/// The rank of a moment that a lane does not take.
const MINOR: usize = 20;

#[derive(Clone, Copy, PartialEq)]
enum Lane {
    Kills,
    Writes,
    Watches,
    Reads,
    Others,
}

/// Most bugs lie between two writes, so a search begins with three kills, in the order of their writes.
const FIRST: [Lane; 3] = [Lane::Kills; 3];
const TURNS: [Lane; 15] = {
    use Lane::*;
    [
        Writes, Others, Watches, Others, Reads, Kills, Others, Writes, Watches, Others, Writes,
        Kills, Others, Writes, Watches,
    ]
};
/// The faults of [`Lane::Others`]. Those that have found most bugs come first, and more than once.
const OTHERS: [Fault; 24] = [
    Downtime,
    LostAnswer,
    ResourceOutage,
    StaleCache,
    EvictedPod,
    Downtime,
    ExpiredWatch,
    LostNode,
    ExpiredLease,
    ReplacedChild,
    BrokenGroup,
    Downtime,
    LostAnswer,
    ResourceOutage,
    SecondReplica,
    StaleCache,
    Pause,
    DeletedChild,
    Downtime,
    ExpiredWatch,
    LostAnswer,
    Downtime,
    StaleCache,
    Downtime,
];

/// What the choice needs to know about an entry.
struct Candidate<'a> {
    entry: &'a Entry,
    step: usize,
    /// The same number for its repetitions in a step, and for all similar moments of that step.
    id: usize,
    class: usize,
    /// Whether the latest write of the user is a deletion.
    is_cleanup: bool,
    /// For an event, whether its receiver has written that object. For a user's write, whether it begins a step. For a
    /// request, whether the user writes that resource too.
    is_own: bool,
}

fn number<T: Ord>(numbers: &mut BTreeMap<T, usize>, key: T) -> usize {
    let next = numbers.len();
    *numbers.entry(key).or_insert(next)
}

fn resource(entry: &Entry) -> &str {
    entry.moment.object.split('/').next().unwrap_or_default()
}

fn candidates<'a>(history: &'a [Entry], steps: &[usize]) -> Vec<Candidate<'a>> {
    let (mut ids, mut classes, mut begun) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
    let (mut written, mut given, mut is_cleanup) = (BTreeSet::new(), BTreeSet::new(), false);
    let describe = |(entry, step): (&'a Entry, &usize)| {
        let (object, name) = (entry.moment.object.trim_end_matches("/status"), entry.kind_name());
        let is_own = match entry.kind {
            Kind::User => {
                is_cleanup = entry.moment.verb.ends_with("DELETE");
                given.insert(resource(entry));
                begun.insert(*step)
            }
            // The request for a generated name has only its beginning.
            Kind::Event { .. } => [object, object.trim_end_matches(char::is_alphanumeric)]
                .iter()
                .any(|it| written.contains(&(entry.sender.replica, *it))),
            Kind::Request(_) => {
                written.extend(entry.is_accepted_write().then_some((entry.sender.replica, object)));
                given.contains(resource(entry))
            }
        };
        let (step, program) = ((*step).min(STEPS_MAX), &entry.moment.program);
        let places = Vec::from_iter(entry.changes.iter().flat_map(|it| it.keys()));
        let is_generated = name != entry.name() || object.ends_with('-');
        let (class, id) = (class(entry), (name, places));
        Candidate {
            entry,
            step,
            id: number(&mut ids, (program, class, step, id)),
            class: number(&mut classes, (program, class, step, is_generated)),
            is_cleanup,
            is_own,
        }
    };
    history.iter().zip(steps).map(describe).collect()
}

impl Candidate<'_> {
    fn changes(&self, fits: impl Fn(&str, Option<&str>) -> bool) -> bool {
        self.entry.changes.iter().flatten().any(|(place, value)| fits(place, value.as_deref()))
    }

    /// Returns how little a fault promises here, from 0. `last` is the last step, whose harm no later one repairs.
    fn rank(&self, fault: Fault, last: usize) -> usize {
        let Candidate { entry, step, is_cleanup, is_own, .. } = *self;
        let (verb, is_start) = (entry.moment.verb.as_str(), step == 0 && last > 0);
        let early = usize::from(step < last);
        match (&entry.kind, fault) {
            (_, ExpiredLease | SlowClock | BrokenGroup | SecondReplica) => 0,
            _ if entry.is_report() => MINOR + 1,
            // A cache that stops before the first step has nothing that a later one could contradict.
            (Kind::User, _) if !is_own || (fault == StaleCache && step == 1) => MINOR,
            (Kind::User, _) => usize::from(!is_cleanup),
            (Kind::Event { .. }, _) if is_start => MINOR,
            (Kind::Event { is_terminating }, ExpiredWatch | ClosedWatch | StaleCache) => {
                2 + 2 * usize::from(!is_terminating && verb != "DELETED") + early
            }
            // A program that does not see its own object in its cache creates it again.
            (Kind::Event { .. }, _) if is_own => 3 * usize::from(verb != "ADDED"),
            (Kind::Event { .. }, _) => 4,
            // Libraries repeat what fails at the start.
            (Kind::Request(request), _) if !request.is_write => 6 + 2 * usize::from(is_start),
            (_, EvictedPod | LostNode) => 4 * usize::from(is_cleanup),
            _ if !entry.is_change() => MINOR,
            _ if is_start => 3,
            (_, Kill) => usize::from(verb != "DELETE"),
            (_, Downtime) => 2,
            (_, ResourceOutage | GroupOutage) => usize::from(!is_own) + early,
            (_, LostAnswer) if self.changes(|place, _| place == ".metadata.finalizers") => 0,
            // A cleanup that swallows an error gets no second attempt.
            _ if fault.refusal().is_some() && (verb == "DELETE" || is_cleanup) => 0,
            _ if verb == "POST" || self.changes(|_, value| value.is_none()) => 1,
            _ => 2,
        }
    }
}

/// Returns the fault that stands for all that a program handles alike.
fn family(fault: Fault) -> Fault {
    match fault {
        _ if fault.refusal().is_some() => ServerError,
        ErrorAfterWrite | TimeoutAfterWrite => LostAnswer,
        _ => fault,
    }
}

struct Opening<'a> {
    candidates: Vec<Candidate<'a>>,
    offers: &'a [Vec<Fault>],
    chosen: Vec<(usize, Fault)>,
    /// The families that have struck each id, and how often each has struck each class.
    ids: BTreeMap<usize, BTreeSet<Fault>>,
    classes: BTreeMap<(Fault, usize), usize>,
    /// The offered kinds that have had no turn.
    missing: BTreeSet<Fault>,
}

impl Opening<'_> {
    /// Adds the best moment of a fault. Without a lane, any moment will do. Returns whether there is one.
    fn add(&mut self, fault: Fault, lane: Option<Lane>) -> bool {
        let (own, last) = (family(fault), self.candidates.last().map_or(0, |it| it.step));
        let weigh = |(index, it): (usize, &Candidate<'_>)| {
            self.offers[index].contains(&fault).then_some(())?;
            let (struck, rank) = (self.ids.get(&it.id), it.rank(fault, last));
            let rank = rank.max(usize::from(fault == Kill && self.chosen.len() < FIRST.len()));
            let is_repeated = struck.is_some_and(|all| all.contains(&own));
            let similar = self.classes.get(&(own, it.class)).copied().unwrap_or(0);
            let is_write = it.entry.request().is_some_and(|it| it.is_write);
            let fits = match lane {
                Some(Lane::Reads) => !is_write && similar == 0,
                Some(Lane::Writes) => is_write && similar < MOMENTS_MAX,
                _ => similar < MOMENTS_MAX,
            };
            let struck = struck.map_or(0, BTreeSet::len);
            // The last places go to the writes that no lane has reached.
            let rank = rank + 2 * similar + if lane.is_none() { 3 * struck.min(1) } else { 0 };
            // The latest write finds the pods of a cluster that has formed.
            let order = if matches!(fault, EvictedPod | LostNode) {
                (0, usize::MAX - index)
            } else {
                (struck, 0)
            };
            (lane.is_none() || (fits && !is_repeated && rank < MINOR)).then_some((
                is_repeated,
                rank,
                order,
                index,
            ))
        };
        let Some((.., index)) = self.candidates.iter().enumerate().filter_map(weigh).min() else {
            return false;
        };
        let Candidate { id, class, .. } = self.candidates[index];
        self.ids.entry(id).or_default().insert(own);
        *self.classes.entry((own, class)).or_default() += 1;
        self.missing.remove(&fault);
        self.chosen.push((index, fault));
        true
    }

    /// Gives a turn to each kind that has had none. Other status codes come last.
    fn add_missing(&mut self) {
        let mut missing = Vec::from_iter(self.missing.clone());
        missing.sort_by_key(|it| it.refusal().is_some());
        missing.into_iter().for_each(|fault| _ = self.add(fault, None));
    }
}

/// Returns the first faults, each with the index of its entry. `offers` has the faults of each entry.
pub(crate) fn choose(
    history: &[Entry],
    steps: &[usize],
    offers: &[Vec<Fault>],
) -> Vec<(usize, Fault)> {
    let mut opening = Opening {
        candidates: candidates(history, steps),
        offers,
        chosen: Vec::new(),
        ids: BTreeMap::new(),
        classes: BTreeMap::new(),
        missing: offers.iter().flatten().copied().collect(),
    };
    let (mut others, mut idle) = (VecDeque::from(OTHERS), 0);
    for lane in FIRST.into_iter().chain(TURNS.into_iter().cycle()) {
        if opening.chosen.len() + opening.missing.len() >= OPENING - FOLLOW_UPS {
            opening.add_missing();
        }
        let mut add = |fault| opening.add(fault, Some(lane));
        let has_added = match lane {
            Lane::Kills => add(Kill),
            Lane::Writes | Lane::Reads => add(ServerError),
            Lane::Watches => add(DelayedWatch),
            Lane::Others => std::iter::from_fn(|| others.pop_front()).any(add),
        };
        idle = if has_added { 0 } else { idle + 1 };
        if idle > FIRST.len() + TURNS.len() {
            break;
        }
    }
    opening.add_missing();
    opening.chosen
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::search::planning::order::steps;
    use crate::search::record::history::{History, Request, Sender};

    /// Returns the opening of these moments. An event offers its own faults, and a write all others.
    fn opening(moments: &[String]) -> Vec<String> {
        let mut history = History::default();
        for (second, moment) in (0..).zip(moments) {
            let (verb, object) = moment.split_once(' ').expect("a moment");
            let is_write = ["POST", "PUT", "DELETE"].contains(&verb);
            let request = Request {
                is_write,
                status: Some(200),
                api: Some(Box::default()),
                ..Request::default()
            };
            let kind = match verb {
                "ADDED" | "MODIFIED" => Kind::Event { is_terminating: false },
                _ if verb.starts_with("USER") => Kind::User,
                _ => Kind::Request(request),
            };
            let (index, _) =
                history.add(Duration::from_secs(second), Sender::default(), verb, object, kind);
            history.entries[index].changes = (is_write && object != "same").then(BTreeMap::new);
        }
        let of_events = [ClosedWatch, DelayedWatch, ExpiredWatch, StaleCache, LaggingWatch];
        let offer = |entry: &Entry| match entry.is_accepted_write() {
            true => Fault::ALL.iter().copied().filter(|it| !of_events.contains(it)).collect(),
            false => entry.faults(),
        };
        let (history, offers) =
            (&history.entries, Vec::from_iter(history.entries.iter().map(offer)));
        let chosen = choose(history, &steps(history), &offers).into_iter();
        chosen.map(|(index, fault)| format!("{}@{}", fault.name(), history[index].moment)).collect()
    }

    #[test]
    fn first_sixty_reach_every_kind_each_write_and_late_watches() {
        let mut moments = Vec::from_iter((0..30).map(|it| format!("GET r{it}/d")));
        moments.push("USER-PATCH t/d/a".to_owned());
        moments
            .extend((0..30).flat_map(|it| [format!("POST r{it}/d/a"), format!("ADDED r{it}/d/a")]));
        let first = &opening(&moments)[..OPENING - FOLLOW_UPS];
        let count = |part: &str| first.iter().filter(|it| it.contains(part)).count();
        for fault in Fault::ALL {
            assert!(count(&format!("{}@", fault.name())) > 0, "{fault:?}: {first:#?}");
        }
        assert!((0..30).all(|it| count(&format!("POST r{it}/")) > 0), "{first:#?}");
        assert!(count("delayed-watch@ADDED") >= 5 && count("@GET") <= 3, "{first:#?}");
    }

    #[test]
    fn deletions_and_writes_come_before_reads_and_writes_without_effect() {
        let moments =
            "GET c/d, USER-PATCH t/d/a, PUT same, POST c/d/r, USER-DELETE t/d/a, DELETE c/d/r";
        let all = opening(&Vec::from_iter(moments.split(", ").map(str::to_owned)));
        let expected = [
            "kill@POST c/d/r",
            "kill@DELETE c/d/r",
            "server-error@DELETE c/d/r",
            "downtime@USER-DELETE t/d/a",
        ];
        assert_eq!(all[..4], expected);
        assert!(!all.contains(&"kill@PUT same".to_owned()), "{all:#?}");
    }
}
