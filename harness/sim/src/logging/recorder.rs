//! The `tracing` layer that records events with their time, machine, process and parent.
//!
//! Events from DEBUG up enter the digest, but only those of this project's crates (targets
//! `mini_*`, `harness_*`, `anatomy*`): events of libraries can change with every release.
//! [`crate::logging::logs`] handles the user's events.
//!
//! Fields named `meta.*` repeat parts of the message as data. They are recorded, but neither hashed
//! nor printed, so adding one changes no digest.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Level, Metadata, Subscriber, span};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

use super::logs;
use crate::model::record::{Event, StepDescription, StepTime, without_meta};
use crate::state::{current, with_state};
use crate::thread::handoff::on_run_thread;

pub(crate) struct Recorder;

fn is_ours(metadata: &Metadata<'_>) -> bool {
    let target = metadata.target();
    metadata.is_event()
        && *metadata.level() <= Level::DEBUG
        && ["mini_", "harness_", "anatomy"].iter().any(|prefix| target.starts_with(prefix))
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Recorder {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if is_ours(metadata) || logs::wants(metadata) {
            Interest::always()
        } else {
            Interest::never()
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        is_ours(metadata) || logs::wants(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG.max(logs::printed_level()))
    }

    fn on_new_span(
        &self,
        attributes: &span::Attributes<'_>,
        id: &span::Id,
        context: Context<'_, S>,
    ) {
        self.on_record(id, &span::Record::new(attributes.values()), context);
    }

    fn on_record(&self, id: &span::Id, values: &span::Record<'_>, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        let mut fields: Fields = span.extensions_mut().remove().unwrap_or_default();
        values.record(&mut fields);
        span.extensions_mut().replace(fields);
    }

    fn on_event(&self, event: &tracing::Event<'_>, context: Context<'_, S>) {
        let metadata = event.metadata();
        if logs::wants(metadata) {
            let mut fields = Fields::default();
            for span in context.event_scope(event).into_iter().flat_map(|it| it.from_root()) {
                fields.others.extend(
                    span.extensions().get::<Fields>().into_iter().flat_map(|it| it.others.clone()),
                );
            }
            event.record(&mut fields);
            on_run_thread(|| logs::record(metadata.target(), metadata.level(), fields));
        }
        if is_ours(metadata) {
            let mut fields = Fields::default();
            event.record(&mut fields);
            on_run_thread(|| record(metadata.level(), fields));
        }
    }
}

fn record(level: &Level, fields: Fields) {
    let current = current::process();
    let parent = current::cause();
    let id = with_state(|state| {
        let at = state.now();
        let wall = state.wall(0).0;
        let (machine_name, process_name, machine) = match current.and_then(|p| state.process(p)) {
            // Destructors of a dead process still emit events.
            Some(process) if !process.is_alive() => return None,
            Some(process) => {
                let machine = process.machine;
                (state.machines[machine].name.clone(), process.name.clone(), Some(machine))
            }
            None => (String::new(), String::new(), None),
        };
        let mut bytes = Vec::with_capacity(128);
        bytes.extend_from_slice(&(at.as_nanos() as u64).to_le_bytes());
        for part in [&machine_name, &process_name, &fields.kind, &fields.message] {
            bytes.extend_from_slice(part.as_bytes());
            bytes.push(0);
        }
        for (name, value) in without_meta(&fields.others) {
            bytes.extend_from_slice(name.as_bytes());
            bytes.push(b'=');
            bytes.extend_from_slice(value.as_bytes());
            bytes.push(0);
        }
        let digest = match machine {
            Some(machine) => &mut state.machines[machine].digest,
            None => &mut state.world_digest,
        };
        state.record.step(digest, &bytes, StepTime { at, wall }, || {
            let mut text = fields.message.clone();
            for (name, value) in without_meta(&fields.others).filter(|it| !it.1.is_empty()) {
                let _ = write!(text, " {name}={value}");
            }
            let (machine, process) = (machine_name.clone(), process_name.clone());
            StepDescription { machine, process, kind: fields.kind.clone(), text }
        });
        if *level > Level::INFO {
            return None;
        }
        let id = state.record.next_event;
        state.record.next_event += 1;
        let event = Event {
            id,
            parent,
            at,
            wall,
            machine: machine_name,
            process: process_name,
            level: level.as_str(),
            kind: fields.kind,
            message: fields.message,
            fields: fields.others,
            process_id: current.map(|id| id.0),
        };
        if let Some(sink) = &state.record.on_event {
            sink(&event);
        }
        state.record.events.push(event);
        Some(id)
    });
    if let Some(Some(id)) = id {
        current::set_cause(id);
    }
}

#[derive(Default)]
pub(crate) struct Fields {
    pub kind: String,
    pub message: String,
    pub others: BTreeMap<String, String>,
}

impl Fields {
    fn put(&mut self, field: &Field, value: String) {
        match field.name() {
            "kind" => self.kind = value,
            "message" => self.message = value,
            name => {
                self.others.insert(name.to_owned(), value);
            }
        }
    }
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value.to_owned());
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.put(field, format!("{value:?}"));
    }
}
