//! Records the requests of the tested program and the watch events that it receives, and the writes of the workload.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use harness_env::Lock;
use http::header::{HeaderMap, HeaderName, HeaderValue};

use super::injection::{Fault, Injection, Moment, Schedule};
use crate::text::without_random;

/// The header that identifies the [`Sender`] of a request.
const SENDER: HeaderName = HeaderName::from_static("anatomy-sender");

/// The verb of the entry that marks the start of an upgrade.
const UPGRADE: &str = "USER-UPGRADE";

/// The process that sent a request, and when it did. A request can reach the gateway much later, when the
/// process no longer exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sender {
    /// The number of the replica, from 0.
    pub replica: usize,
    /// The number of earlier processes of the replica.
    pub incarnation: u64,
    /// Virtual time since the start of the run.
    pub sent: Duration,
}

impl Sender {
    /// Writes the header of a request.
    pub fn write(self, headers: &mut HeaderMap) {
        let text = format!("{} {} {}", self.replica, self.incarnation, self.sent.as_nanos());
        headers.insert(SENDER, HeaderValue::try_from(text).expect("digits and spaces"));
    }

    /// Removes the header of a request and returns its content.
    pub fn take(headers: &mut HeaderMap) -> Option<Sender> {
        let value = headers.remove(SENDER)?;
        let mut numbers = value.to_str().ok()?.split(' ').map(str::parse::<u64>);
        let mut next = || numbers.next()?.ok();
        let (replica, incarnation, sent) = (next()? as usize, next()?, next()?);
        Some(Sender { replica, incarnation, sent: Duration::from_nanos(sent) })
    }

    /// Returns what identifies the process.
    pub fn process(&self) -> (usize, u64) {
        (self.replica, self.incarnation)
    }
}

/// The fields that a write has set, with their values. A removed field has none.
pub(crate) type Changes = BTreeMap<String, Option<String>>;

/// A request, a watch event, or a write of a user.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// It names its program only at the end of a run that has several.
    pub(crate) moment: Moment,
    /// The same moment in the other form, if its sender is a container.
    alias: Option<Moment>,
    /// Virtual time since the start of the run.
    pub(crate) at: Duration,
    /// The sender of the request; for an event, that of the watch.
    pub(crate) sender: Sender,
    pub(crate) kind: Kind,
    /// The fault that was injected.
    pub(crate) fault: Option<Fault>,
    /// Whether that fault changed anything.
    pub(crate) has_effect: bool,
    /// `None` unless it has changed an object. Only runs that a report can show have this.
    pub(crate) changes: Option<Changes>,
    /// Whether its object stands for a Lease. That is known at the end of the run.
    pub(crate) is_lock: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// `is_terminating` tells whether the object is marked for deletion.
    Event {
        is_terminating: bool,
    },
    Request(Request),
    /// A write of the workload. Its sender is the program that its faults strike.
    User,
}

/// What the history keeps of a request and its answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Request {
    pub is_write: bool,
    /// The status of the server's answer. A fault can keep it from the program.
    pub status: Option<u16>,
    /// The resource with its API group, or the name of a server that has no resources.
    pub resource: String,
    /// What only requests to the apiserver have.
    pub api: Option<Box<ApiRequest>>,
}

/// A request to the apiserver and its answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ApiRequest {
    /// The path with its query.
    pub uri: String,
    /// The API group; empty for the core group.
    pub group: String,
    /// Whether a change by another client makes the write fail.
    pub has_precondition: bool,
    /// Whether the written object has an owner that controls it.
    pub is_child: bool,
    /// The version of the written object.
    pub revision: Option<i64>,
    /// The `holderIdentity` of a lease that was written.
    pub holder: Option<String>,
    /// The uids of the objects that were deleted, or marked for deletion.
    pub deleted: Vec<String>,
    /// See [`Entry::is_release`].
    pub is_release: bool,
    /// The warnings of the answer.
    pub warnings: Vec<String>,
    /// The message of an answer that denies a permission.
    pub denial: Option<String>,
    /// The message of a response with status 422.
    pub rejection: Option<String>,
    /// How the rejected update differs from the stored object.
    pub rejected_fields: Vec<String>,
}

impl Moment {
    /// Returns whether it is one of the moments that `pattern` counts. In the object of a pattern, `*` stands for the
    /// generated parts of a name.
    fn fits(&self, pattern: &Moment) -> bool {
        (&self.program, &self.verb) == (&pattern.program, &pattern.verb)
            && crate::text::without_random(&self.object) == pattern.object
    }
}

impl Entry {
    /// Returns whether it is this moment, with or without its program.
    pub(crate) fn is_at(&self, moment: &Moment) -> bool {
        self.moment == *moment || self.alias.as_ref() == Some(moment)
    }

    /// As [`Moment::fits`], with or without the name of its program.
    pub(crate) fn fits(&self, pattern: &Moment) -> bool {
        [&self.moment].into_iter().chain(&self.alias).any(|it| it.fits(pattern))
    }

    /// Returns the request, unless this is an event.
    pub(crate) fn request(&self) -> Option<&Request> {
        match &self.kind {
            Kind::Request(request) => Some(request),
            Kind::Event { .. } | Kind::User => None,
        }
    }

    /// Returns the request if it went to the apiserver.
    pub(crate) fn api(&self) -> Option<&ApiRequest> {
        self.request()?.api.as_deref()
    }

    /// Returns the faults that can be injected here, whatever the server is.
    pub(crate) fn faults(&self) -> Vec<Fault> {
        use Fault::*;
        match self.kind {
            Kind::Event { .. } => {
                return vec![ClosedWatch, DelayedWatch, ExpiredWatch, StaleCache, LaggingWatch];
            }
            Kind::User => return vec![Downtime, StaleCache, Partition],
            Kind::Request(_) => {}
        }
        let mut faults = vec![ServerError, TooManyRequests, Unavailable, Timeout];
        faults.extend([Unauthorized, Forbidden]);
        if self.is_accepted_write() {
            faults.extend([Kill, LostAnswer, Partition, DroppedConnections, Pause]);
            faults.extend([ErrorAfterWrite, TimeoutAfterWrite, Downtime, Terminate]);
        }
        faults
    }

    /// Returns verb and object, without the generated name of an Event.
    pub(crate) fn name(&self) -> String {
        let Moment { verb, object, .. } = &self.moment;
        match object.strip_prefix("events/").and_then(|rest| rest.split_once('/')) {
            Some((namespace, _)) => format!("{verb} events/{namespace}/*"),
            None => format!("{verb} {object}"),
        }
    }

    /// Returns the name without generated parts, which is the same in every run.
    pub(crate) fn kind_name(&self) -> String {
        without_random(&self.name())
    }

    pub(crate) fn is_upgrade(&self) -> bool {
        self.moment.verb == UPGRADE
    }

    pub(crate) fn is_lease(&self) -> bool {
        self.is_lock || self.moment.object.starts_with("leases/")
    }

    /// Whether its object only reports what happened.
    pub(crate) fn is_report(&self) -> bool {
        self.is_lease() || self.moment.object.starts_with("events/")
    }

    /// Whether this is a write that has changed an object, or one to a server whose state is unknown.
    pub(crate) fn is_change(&self) -> bool {
        self.changes.is_some() || (self.api().is_none() && self.is_accepted_write())
    }

    /// Whether this is a write that has removed the last finalizer of a deleted object, and with it the object.
    pub(crate) fn is_release(&self) -> bool {
        self.api().is_some_and(|api| api.is_release)
    }

    /// Whether this is a write that took effect.
    pub(crate) fn is_accepted_write(&self) -> bool {
        matches!(&self.kind, Kind::Request(Request { is_write: true, status: Some(200..300), .. }))
    }
}

/// The history of a run, and the faults to inject.
#[derive(Default)]
pub(crate) struct History {
    pub entries: Vec<Entry>,
    /// The indices of the requests that lacked a permission.
    pub denied: Vec<usize>,
    /// The processes from before an upgrade. The new roles need not allow their last requests.
    outdated: BTreeSet<(usize, u64)>,
    /// The number of writes that other servers than the apiserver have answered.
    pub outside_writes: usize,
    /// The number of moments so far, by program, verb and object.
    seen: BTreeMap<(Option<String>, String, String), usize>,
    pending: Vec<Injection>,
    /// The moments that are late in a run without faults.
    delays: Vec<(Moment, Duration)>,
    /// The program of each replica that is a container.
    pub programs: BTreeMap<usize, String>,
}

impl History {
    pub fn new(schedule: &Schedule) -> Self {
        History { pending: schedule.0.clone(), ..History::default() }
    }

    pub fn with_delays(self, delays: Vec<(Moment, Duration)>) -> Self {
        History { delays, ..self }
    }

    /// Returns the time for which the request or event with this index has to wait.
    pub fn delay(&self, index: usize) -> Option<Duration> {
        self.delays.iter().find(|(moment, _)| self.entries[index].is_at(moment)).map(|it| it.1)
    }

    /// Lets each moment name its program, if there are several.
    pub fn name_programs(&mut self) {
        let programs = self.entries.iter().filter_map(|it| it.alias.as_ref()?.program.as_ref());
        if programs.collect::<BTreeSet<_>>().len() > 1 {
            for Entry { moment, alias, .. } in &mut self.entries {
                alias.iter_mut().for_each(|alias| std::mem::swap(moment, alias));
            }
        }
    }

    /// Adds an entry. Returns its index and the fault to inject.
    pub fn add(
        &mut self,
        at: Duration,
        sender: Sender,
        verb: &str,
        object: &str,
        kind: Kind,
    ) -> (usize, Option<Fault>) {
        let object = super::injection::one_word(object);
        let program = self.programs.get(&sender.replica).filter(|_| kind != Kind::User).cloned();
        let mut count = |program: Option<String>| {
            let number =
                self.seen.entry((program.clone(), verb.to_owned(), object.clone())).or_default();
            *number += 1;
            Moment { program, verb: verb.to_owned(), object: object.clone(), number: *number }
        };
        let (moment, alias) = (count(None), program.map(|it| count(Some(it))));
        let is_due = |wanted: &Moment| {
            let mut names = [&moment].into_iter().chain(&alias);
            match wanted.object.contains('*') && names.clone().any(|it| it.fits(wanted)) {
                true => {
                    self.entries.iter().filter(|it| it.fits(wanted)).count() + 1 == wanted.number
                }
                false => names.any(|it| it == wanted),
            }
        };
        let due = self.pending.iter().position(|it| is_due(&it.moment));
        let fault = due.map(|index| self.pending.remove(index).fault);
        self.entries.push(Entry {
            moment,
            alias,
            at,
            sender,
            kind,
            fault,
            has_effect: false,
            changes: None,
            is_lock: false,
        });
        (self.entries.len() - 1, fault)
    }

    /// Marks the start of an upgrade.
    pub fn add_upgrade(&mut self, at: Duration) {
        self.outdated = self.entries.iter().map(|it| it.sender.process()).collect();
        self.add(at, self.leader(), UPGRADE, "operator", Kind::User);
    }

    /// Returns the process that does the operator's work: the latest one that has written, or else read.
    pub fn leader(&self) -> Sender {
        let requests = || self.entries.iter().rev().filter(|it| it.request().is_some());
        // The pods of a database can use the API too, but they watch less than their operator.
        let mut watches = BTreeMap::<_, BTreeSet<_>>::new();
        for entry in requests().filter(|it| it.moment.verb == "WATCH") {
            watches.entry(entry.sender.replica).or_default().insert(&entry.moment.object);
        }
        let count = |entry: &Entry| watches.get(&entry.sender.replica).map_or(0, BTreeSet::len);
        let best = requests().min_by_key(|it| (Reverse(count(it)), !it.is_accepted_write()));
        best.map_or_default(|entry| entry.sender)
    }

    /// Returns the faults whose moment has not come.
    pub fn pending(&self) -> &[Injection] {
        &self.pending
    }

    /// Adds the answer of a request. `read` adds more than its status.
    pub fn set_answer(&mut self, index: usize, status: u16, read: impl FnOnce(&mut Request)) {
        let is_outdated = self.outdated.contains(&self.entries[index].sender.process());
        let Kind::Request(request) = &mut self.entries[index].kind else { return };
        request.status = Some(status);
        read(request);
        match &request.api {
            Some(_) if is_outdated => {}
            Some(api) => self.denied.extend(api.denial.as_ref().map(|_| index)),
            None => self.outside_writes += usize::from(request.is_write),
        }
    }
}

/// Records that the fault of an entry has changed something.
#[derive(Clone)]
pub(crate) struct Effect {
    pub history: Arc<Lock<History>>,
    pub index: usize,
}

impl Effect {
    /// Records the effect if there was one.
    pub fn record(&self, has_effect: bool) {
        self.history.lock().entries[self.index].has_effect |= has_effect;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sender_is_read_from_its_header() {
        let sender = Sender { replica: 1, incarnation: 2, sent: Duration::from_nanos(3) };
        let mut headers = HeaderMap::new();
        sender.write(&mut headers);
        assert_eq!(Sender::take(&mut headers), Some(sender));
        assert_eq!(Sender::take(&mut headers), None);
    }

    #[test]
    fn events_with_generated_names_have_one_name() {
        let mut history = History::default();
        for object in ["events/d/a.17", "events/d", "pods/d/a.17"] {
            let kind = Kind::Request(Request::default());
            history.add(Duration::ZERO, Sender::default(), "POST", object, kind);
        }
        let names: Vec<_> = history.entries.iter().map(Entry::name).collect();
        assert_eq!(names, ["POST events/d/*", "POST events/d", "POST pods/d/a.17"]);
    }

    #[test]
    fn moment_with_a_program_counts_only_the_requests_of_that_program() {
        let mut history =
            History::new(&"kill@b:PUT x#2, pause@PUT x#2".parse().expect("a schedule"));
        history.programs = [(0, "a".to_owned()), (1, "b".to_owned())].into();
        let faults = [1, 0, 0, 1].map(|replica| {
            let sender = Sender { replica, ..Sender::default() };
            history.add(Duration::ZERO, sender, "PUT", "x", Kind::Request(Request::default())).1
        });
        assert_eq!(faults, [None, Some(Fault::Pause), None, Some(Fault::Kill)]);
        history.name_programs();
        assert_eq!(history.entries[2].moment.to_string(), "a:PUT x#2");
    }

    #[test]
    fn fault_is_due_at_its_moment_only() {
        let schedule = "kill@POST pods/d/a#2".parse().expect("a schedule");
        let mut history = History::new(&schedule);
        let mut add = |object| {
            let kind = Kind::Request(Request::default());
            history.add(Duration::ZERO, Sender::default(), "POST", object, kind).1
        };
        assert_eq!(
            ["pods/d/a", "pods/d/b", "pods/d/a"].map(&mut add),
            [None, None, Some(Fault::Kill)]
        );
        assert!(history.pending().is_empty());
    }
}
