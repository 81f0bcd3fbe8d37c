//! Keeps the `tracing` events of the code under test, and prints those that `RUST_LOG` selects.
//!
//! They are not part of the digest, so adding a log line does not change a run. Memory is bounded:
//! only the most recent events are kept, and long values are truncated.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::LazyLock;

use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::Targets;

use super::recorder::Fields;
use crate::model::ids::ProcessId;
use crate::model::record::Event;
use crate::state::{current, with_state};

const KEPT_EVENTS: usize = 1000;
const RECENT_EVENTS: usize = 30;
const VALUE_BYTES_MAX: usize = 4096;

/// The crates that make up the simulated cluster. `RUST_LOG` selects them only by name, because
/// their events would drown out the user's.
const CLUSTER_CRATES: [&str; 18] = [
    "anatomy",
    "h2",
    "harness_containers",
    "harness_env",
    "harness_http",
    "harness_programs",
    "harness_sim",
    "harness_vtime",
    "harness_world",
    "hyper",
    "hyper_util",
    "mini_apiserver",
    "mini_apiserver_common",
    "mini_apiserver_current",
    "mini_apiserver_legacy",
    "mini_etcd",
    "mini_mesh",
    "tonic",
];

pub(crate) type Listener = Rc<dyn Fn(&Event)>;

thread_local! {
    static KEPT: RefCell<VecDeque<Event>> = const { RefCell::new(VecDeque::new()) };
    static CAPACITY: Cell<usize> = const { Cell::new(KEPT_EVENTS) };
    static HAS_DROPPED: Cell<bool> = const { Cell::new(false) };
    static LISTENERS: RefCell<Vec<Listener>> = const { RefCell::new(Vec::new()) };
}

static RUST_LOG: LazyLock<Filter> = LazyLock::new(|| {
    let text = std::env::var("RUST_LOG").unwrap_or_default();
    Filter::parse(&text).unwrap_or_else(|error| {
        eprintln!("warning: ignoring RUST_LOG={text}: {error}");
        Filter::default()
    })
});

#[derive(Default)]
struct Filter {
    user: Targets,
    /// The same directives without the default level.
    cluster: Targets,
}

impl Filter {
    fn parse(text: &str) -> Result<Self, tracing_subscriber::filter::ParseError> {
        let directives = Vec::from_iter(text.split(',').map(str::trim).filter(|it| !it.is_empty()));
        if directives.is_empty() {
            return Ok(Filter::default());
        }
        let user: Targets = directives.join(",").parse()?;
        Ok(Filter { cluster: user.iter().collect(), user })
    }

    fn selects(&self, target: &str, level: &Level) -> bool {
        if is_user(target) { &self.user } else { &self.cluster }.would_enable(target, level)
    }
}

fn is_user(target: &str) -> bool {
    !CLUSTER_CRATES.contains(&target.split(':').next().unwrap_or(target))
}

fn is_kept(target: &str, level: &Level) -> bool {
    *level <= Level::INFO && is_user(target)
}

/// Returns whether an event or span is kept or printed.
pub(crate) fn wants(metadata: &Metadata<'_>) -> bool {
    is_kept(metadata.target(), metadata.level())
        || RUST_LOG.selects(metadata.target(), metadata.level())
}

/// Returns the most verbose level that `RUST_LOG` prints.
pub(crate) fn printed_level() -> LevelFilter {
    let levels = RUST_LOG.user.iter().map(|(_, level)| level);
    levels.chain(RUST_LOG.user.default_level()).max().unwrap_or(LevelFilter::OFF)
}

/// Creates an event at the current time, outside the digest. Returns `None` after the run.
pub(crate) fn event_in(
    id: Option<ProcessId>,
    level: &'static str,
    message: String,
) -> Option<Event> {
    with_state(|state| {
        let process = id.and_then(|id| state.process(id));
        Event {
            id: state.record.next_event,
            parent: None,
            at: state.now(),
            wall: state.wall(0).0,
            machine: process.map_or_default(|it| state.machines[it.machine].name.clone()),
            process: process.map_or_default(|it| it.name.clone()),
            level,
            kind: String::new(),
            message,
            fields: BTreeMap::new(),
            process_id: id.map(|id| id.0),
        }
    })
}

pub(crate) fn record(target: &str, level: &Level, fields: Fields) {
    let process = current::process();
    // The destructors of a killed process still run here, but would not on a real machine. A driver passes on what
    // its program has printed before the kill.
    if !current::is_driving()
        && with_state(|state| state.process(process?).map(|it| it.is_alive())) == Some(Some(false))
    {
        return;
    }
    let Some(event) = event_in(process, level.as_str(), fields.message) else { return };
    let mut event = Event { kind: fields.kind, fields: fields.others, ..event };
    if RUST_LOG.selects(target, level) {
        eprintln!("{event}");
    }
    if is_kept(target, level) {
        LISTENERS.with_borrow(Vec::clone).iter().for_each(|listener| listener(&event));
        // A real program's lines have a limit of their own.
        if !current::is_driving() {
            let texts = event.fields.values_mut().chain([&mut event.message, &mut event.kind]);
            texts.for_each(truncate);
        }
        KEPT.with_borrow_mut(|kept| {
            if kept.len() == CAPACITY.get() {
                HAS_DROPPED.set(true);
                kept.pop_front();
            }
            kept.push_back(event);
        });
    }
}

fn truncate(text: &mut String) {
    if let Some(end) = (VALUE_BYTES_MAX..text.len()).find(|at| text.is_char_boundary(*at)) {
        *text = format!("{}…", &text[..end]);
    }
}

pub(crate) fn all() -> Vec<Event> {
    KEPT.with_borrow(|kept| kept.iter().cloned().collect())
}

/// Returns the most recent events. No process gets more than its share while another has older ones, so that a
/// server's banner does not push out the user's error.
pub(crate) fn recent() -> Vec<Event> {
    KEPT.with_borrow(|kept| {
        let mut counts = BTreeMap::<_, usize>::new();
        let mut ranked = Vec::new();
        for (age, event) in kept.iter().rev().take(RECENT_EVENTS * 10).enumerate() {
            let count = counts.entry((&event.machine, &event.process)).or_default();
            *count += 1;
            ranked.push((*count, age, event));
        }
        ranked.sort_by_key(|(count, age, _)| (*count, *age));
        ranked.truncate(RECENT_EVENTS);
        ranked.sort_by_key(|(_, age, _)| std::cmp::Reverse(*age));
        let mut events = Vec::from_iter(ranked.into_iter().map(|(.., event)| event.clone()));
        events.iter_mut().for_each(|event| truncate(&mut event.message));
        events
    })
}

/// Prints the most recent events, after the director has panicked.
pub(crate) fn print_recent() {
    let events = recent();
    if !events.is_empty() {
        eprintln!("last log lines:");
        events.iter().for_each(|event| eprintln!("{event}"));
    }
}

pub(crate) fn set_capacity(capacity: usize) {
    CAPACITY.set(capacity);
}

pub(crate) fn has_dropped() -> bool {
    HAS_DROPPED.get()
}

pub(crate) fn add_listener(listener: Listener) {
    LISTENERS.with_borrow_mut(|listeners| listeners.push(listener));
}

pub(crate) fn drop_listeners() {
    drop(LISTENERS.take());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_crates_are_printed_only_by_name() {
        for (directives, target, expected) in [
            ("", "shop", false),
            ("debug", "shop::cart", true),
            ("info", "shop", false),
            ("debug", "mini_redis", true),
            ("trace", "mini_etcd::raft", false),
            ("trace", "h2::codec", false),
            ("warn, mini_etcd=debug,", "mini_etcd::raft", true),
            ("debug,shop=off", "shop", false),
        ] {
            let filter = Filter::parse(directives).unwrap();
            assert_eq!(filter.selects(target, &Level::DEBUG), expected, "{directives} {target}");
        }
        assert!(Filter::parse("shop=loud").is_err());
    }
}
