//! The messages of a timeline, and which of them fit on one screen.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use harness_sim::ProcessId;

use super::conversations::{Flow, reversed};
use super::journal::LAST_MESSAGES;
use super::report::EntryId;
use super::world;
use harness_wire::{Decoded, Weight, readable_text};

const SHOWN_MESSAGES: usize = 24;
/// A race has at least two requests.
const SHOWN_MESSAGES_OF_A_RACE: usize = 40;

/// Equal messages that are closer than this belong to concurrent calls.
const RETRY_GAP: Duration = Duration::from_millis(100);

/// A message that is younger at the end of the run had no chance to be read.
const FLIGHT_TIME: Duration = Duration::from_millis(2);

/// The messages that the user's code has sent or was sent.
#[derive(Default)]
pub(super) struct Messages {
    pub recent: VecDeque<Message>,
    pub dropped: usize,
    /// When each direction of a connection was last read.
    pub reads: BTreeMap<Flow, Duration>,
    /// The number of messages before each fault of chaos, and before calls that no order explains.
    pub faults: Vec<usize>,
    pub first_fault: Option<Duration>,
    /// Whether a fault has held one of them, or calls have raced.
    pub is_race: bool,
}

#[derive(Clone)]
pub(super) struct Message {
    pub at: Duration,
    /// The first fault or note after it.
    pub next_entry: EntryId,
    pub processes: [ProcessId; 2],
    pub flow: Flow,
    pub is_request: bool,
    pub is_datagram: bool,
    pub size: usize,
    pub head: Vec<u8>,
    /// That of all its bytes, if the run keeps its steps.
    pub checksum: u64,
    pub decoded: Option<Rc<Decoded>>,
    pub fate: Fate,
    /// Whether later messages of its own connection can overtake it.
    pub is_held_alone: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Sent,
    Held,
    /// It is the second line of a message that was held since then.
    Released(Duration),
}

/// The letters of the connections that a reader could confuse.
pub(super) type Labels = BTreeMap<Flow, String>;

impl Message {
    pub fn text(&self) -> String {
        self.decoded.as_ref().map_or_else(|| readable_text(&self.head), |it| it.text.clone())
    }

    pub fn is_telling(&self) -> bool {
        self.fate != Fate::Sent || self.weight() == Weight::Work && !self.text().is_empty()
    }

    pub fn weight(&self) -> Weight {
        self.decoded.as_ref().map_or(Weight::Work, |decoded| decoded.weight)
    }

    /// Returns the flow from its client to its server.
    pub fn connection(&self) -> Flow {
        if self.is_request { self.flow } else { reversed(self.flow) }
    }
}

impl Messages {
    pub fn is_never_read(&self, message: &Message) -> bool {
        self.reads.get(&message.flow).is_none_or(|read| *read < message.at)
            && world().now() >= message.at + FLIGHT_TIME
    }

    /// Returns whether it is more than a ping, a window update or the like that has gone its way.
    pub fn matters(&self, message: &Message) -> bool {
        match message.weight() {
            Weight::Probe if self.is_never_read(message) => true,
            Weight::Probe | Weight::Routine => message.fate != Fate::Sent,
            Weight::Work | Weight::Setup => true,
        }
    }

    /// Labels the connections between two processes if the messages of one surround those of another.
    pub fn label(&self, shown: &[usize]) -> Labels {
        let shown = shown.iter().map(|index| &self.recent[*index]).filter(|it| !it.is_datagram);
        let pair = |message: &Message| BTreeSet::from(message.processes);
        let mut turns = BTreeMap::<_, Vec<Flow>>::new();
        for message in shown.clone() {
            turns.entry(pair(message)).or_default().push(message.connection());
        }
        turns.retain(|_, connections| {
            connections.dedup();
            BTreeSet::from_iter(&*connections).len() < connections.len()
        });
        let mut labels = Labels::new();
        for message in shown.filter(|message| turns.contains_key(&pair(message))) {
            let count = labels.len();
            let letter = ('A'..='Z').nth(count).map_or((count + 1).to_string(), String::from);
            labels.entry(message.connection()).or_insert(letter);
        }
        labels
    }

    /// Returns the indices of the messages that only repeat an earlier one, and that a later one repeats again.
    fn retries(&self) -> BTreeSet<usize> {
        let mut alike = BTreeMap::<_, Vec<usize>>::new();
        for (index, message) in
            self.recent.iter().enumerate().filter(|(_, it)| it.fate == Fate::Sent)
        {
            let hosts = message.flow.map(|address| address.ip());
            let faults = self.faults.iter().filter(|fault| **fault <= self.dropped + index).count();
            alike.entry((faults, hosts, message.size, message.text())).or_default().push(index);
        }
        let is_retry = |&[earlier, own, _]: &[usize; 3]| {
            (self.recent[own].at >= self.recent[earlier].at + RETRY_GAP).then_some(own)
        };
        alike
            .values()
            .flat_map(|indices| {
                indices.get(1..).unwrap_or_default().array_windows().filter_map(is_retry)
            })
            .collect()
    }

    /// Returns the indices of the messages to show: mostly those after the last faults, then those
    /// before them, and then the last ones.
    ///
    /// Distances count within one pair of hosts, so that many queries do not hide the request that caused them.
    pub fn select(&self) -> Vec<usize> {
        let faults =
            self.faults.iter().rev().take(3).filter_map(|fault| fault.checked_sub(self.dropped));
        let mut conversations = BTreeMap::<_, Vec<usize>>::new();
        // In a race, the start of each connection would push its statements out.
        let is_race = self.is_race;
        let retries = self.retries();
        let messages = self
            .recent
            .iter()
            .enumerate()
            .filter(|(index, it)| self.matters(it) && !retries.contains(index));
        for (index, message) in
            messages.filter(|(_, it)| !is_race || it.decoded.is_none() || it.is_telling())
        {
            let [from, to] = message.flow.map(|address| address.ip());
            conversations.entry([from.min(to), from.max(to)]).or_default().push(index);
        }
        let mut ranked = Vec::new();
        for indices in conversations.values() {
            let faults =
                faults.clone().map(|fault| indices.partition_point(|index| *index < fault));
            for (position, &index) in indices.iter().enumerate() {
                let from_fault = |fault: usize| {
                    position.checked_sub(fault).unwrap_or_else(|| 3 * (fault - position))
                };
                let distance =
                    faults.clone().map(from_fault).fold(8 * (indices.len() - position), usize::min);
                let is_held = self.recent[index].fate != Fate::Sent;
                ranked.push((if is_held { 0 } else { distance }, Reverse(index)));
            }
        }
        ranked.sort_unstable();
        let count = match self.faults.len() {
            _ if is_race => SHOWN_MESSAGES_OF_A_RACE,
            0 => LAST_MESSAGES,
            _ => SHOWN_MESSAGES,
        };
        let indices = ranked.into_iter().map(|(_, Reverse(index))| index);
        // Most of the room goes to messages with text.
        let is_telling =
            |(rank, index): &(usize, usize)| *rank < count / 4 || self.recent[*index].is_telling();
        let (telling, others) =
            indices.take(4 * count).enumerate().partition::<Vec<_>, _>(is_telling);
        let room = if telling.len() < count / 2 { count / 2 } else { telling.len().min(count) };
        let mut indices =
            Vec::from_iter(telling.into_iter().chain(others).take(room).map(|(_, index)| index));
        indices.sort_unstable();
        indices
    }
}
