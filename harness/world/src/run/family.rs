//! Executes runs with a common beginning: one process runs the beginning, and forks where they differ.
//!
//! A process stands for all runs that are identical so far. At a difference it forks for each smaller group
//! in turn, waits for that child, and continues with the largest group. A child has at most half of its
//! parent's runs, so `n` runs need at most `1 + log2(n)` processes, of which one computes.
//!
//! A run whose fork is refused gets no outcome. If a child is lost, the whole family ends: the child may
//! have delivered a part of an outcome. The caller executes the missing runs from their start.

use std::cell::RefCell;
use std::collections::BTreeSet;

use harness_env::WallTime;
use harness_scenario::lists::group_by;
use harness_scenario::{Course, Outcome, Request, RunError};
use harness_sim::fork::{self, Fork, Parent};

/// Receives the index and the outcome of a run, in the process that executed it. Returns the indices of
/// other runs that are no longer needed.
pub type Deliver = Box<dyn Fn(usize, Outcome) -> std::io::Result<Vec<usize>> + Send>;

/// The runs that this process stands for.
pub(crate) struct Family {
    members: Vec<Member>,
    deliver: Deliver,
    /// The runs that an outcome of this process or of its children has made unnecessary.
    answered: BTreeSet<usize>,
    parent: Option<Parent>,
}

struct Member {
    index: usize,
    request: Request,
    course: Course,
}

thread_local! {
    /// The family of this thread's run. A run that is executed alone has none.
    static FAMILY: RefCell<Option<Family>> = const { RefCell::new(None) };
}

/// Executes requests that differ only in the levels of steps and in their recipes, and then ends the process:
/// with status 0 unless a child was lost. The process must have no other thread.
///
/// Returns only if the requests have no common beginning, with the reason.
pub fn run_family(requests: Vec<Request>, deliver: Deliver) -> String {
    let requests: Vec<Request> = match requests.iter().map(super::with_values).collect() {
        Ok(requests) => requests,
        Err(why) => return why,
    };
    let member = |(index, request): (usize, Request)| {
        super::actors::check_recipe(&request)?;
        Course::of(&request.scenario, &request.settings).map(|course| Member {
            index,
            request,
            course,
        })
    };
    let members: Vec<Member> = match requests.into_iter().enumerate().map(member).collect() {
        Ok(members) => members,
        Err(error) => return error.to_string(),
    };
    let Some(first) = members.first() else { return "there are no runs".to_owned() };
    if !members.iter().all(|other| first.has_beginning_of(other)) {
        return "the runs have no common prefix".to_owned();
    }
    if first.request.scenario.has_real_programs(&first.request.settings) {
        return "a run with real programs cannot fork".to_owned();
    }
    let request = first.request.clone();
    let family = Family { members, deliver, answered: BTreeSet::new(), parent: None };
    super::execute(&request, Some(family), None)
        .expect_err("a run of a family ends its process")
        .to_string()
}

impl Member {
    fn has_beginning_of(&self, other: &Member) -> bool {
        let inputs = |request: &Request| {
            (request.scenario.hash, request.seed, request.until.clone(), request.goal)
        };
        inputs(&self.request) == inputs(&other.request)
            && self.request.against == other.request.against
            && self.course.has_beginning_of(&other.course)
    }
}

/// Makes the run of this thread stand for `family`.
pub(crate) fn adopt(family: Option<Family>) {
    FAMILY.set(family);
}

/// Returns the next instant at which the runs of this process differ.
pub(crate) fn next_division() -> Option<WallTime> {
    FAMILY.with_borrow(|family| {
        let (first, others) = family.as_ref()?.members.split_first()?;
        others.iter().filter_map(|other| first.course.first_difference(&other.course)).min()
    })
}

/// Forks for the runs that differ at `at`. Returns a request that this process stands for afterwards.
pub(crate) fn divide(at: WallTime) -> Option<Request> {
    FAMILY.with_borrow_mut(|family| {
        let is_same = |one: &Member, other: &Member| {
            one.course.first_difference(&other.course).is_none_or(|differs| differs > at)
        };
        family.as_mut().map(|family| family.divide(is_same))
    })
}

/// Returns the outcome of a run that is executed alone. In a family, delivers the outcome of each run that
/// this process still stands for, and ends the process.
pub(crate) fn conclude(
    request: &Request,
    outcome: impl FnOnce(&Request) -> Result<Outcome, RunError>,
) -> Result<Outcome, RunError> {
    let Some(mut family) = FAMILY.take() else { return outcome(request) };
    let request = family.divide(|_, _| false);
    // The same run from its start reports the error.
    let Ok(outcome) = outcome(&request) else { family.end() };
    match (family.deliver)(family.members[0].index, outcome) {
        Ok(answered) => family.answered.extend(answered),
        Err(_) => fork::exit(1),
    }
    family.end()
}

impl Family {
    /// Leaves this process with one group of equal members, and returns a request of that group.
    fn divide(&mut self, is_same: impl Fn(&Member, &Member) -> bool) -> Request {
        let mut groups = group_by(self.members.drain(..), is_same);
        groups.sort_by_key(Vec::len);
        let count = groups.len();
        for (n, mut group) in groups.into_iter().enumerate() {
            group.retain(|member| !self.answered.contains(&member.index));
            if !group.is_empty() && (n + 1 == count || self.fork()) {
                self.members = group;
                return self.members[0].request.clone();
            }
        }
        self.end()
    }

    /// Returns true in the child, and false in the parent after the end of the child.
    fn fork(&mut self) -> bool {
        match fork::fork() {
            Ok(Fork::Child(parent)) => {
                self.parent = Some(parent);
                return true;
            }
            Ok(Fork::Finished(message)) => {
                let indices = message.as_chunks().0.iter();
                self.answered.extend(indices.map(|bytes| usize::from_ne_bytes(*bytes)));
            }
            Ok(Fork::Lost) => fork::exit(1),
            Err(_refused) => {}
        }
        false
    }

    fn end(&mut self) -> ! {
        let message: Vec<u8> = self.answered.iter().flat_map(|index| index.to_ne_bytes()).collect();
        match self.parent.take() {
            Some(parent) => parent.finish(&message),
            None => fork::exit(0),
        }
    }
}
