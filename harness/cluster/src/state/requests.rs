//! Numbers the requests of a run, and relates each to the earlier ones of its client.

use std::collections::BTreeMap;
use std::rc::Rc;

use harness_env::rng::derive;
use harness_sim::ProcessId;

use harness_wire::{Effect, Subject};

pub(crate) struct Request {
    pub subject: Subject,
    pub server: ProcessId,
    pub number: u32,
    /// A hash of its client's previous request, or 0.
    pub context: u64,
    /// The number of a commit that its client has made for the same piece of work, if this one writes too.
    pub earlier_commit: Option<u32>,
}

#[derive(Default)]
pub(super) struct Requests {
    count: u32,
    /// By the client.
    contexts: BTreeMap<ProcessId, u64>,
    commits: BTreeMap<ProcessId, u32>,
}

impl Requests {
    pub fn begin(&mut self, [client, server]: [ProcessId; 2], subject: Subject) -> Rc<Request> {
        self.count += 1;
        let context = self.contexts.insert(client, derive(1, &subject.name)).unwrap_or_default();
        let earlier_commit = match subject.effect {
            Effect::None => None,
            Effect::Pending => self.commits.remove(&client),
            Effect::Commit => self.commits.insert(client, self.count),
        };
        Rc::new(Request { subject, server, number: self.count, context, earlier_commit })
    }

    /// A reply ends a piece of its server's work.
    pub fn note_reply(&mut self, server: ProcessId) {
        self.commits.remove(&server);
    }
}
