//! Writes events to standard error or to other outputs, one line per event.

use std::fmt::{Debug, Write};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt;

use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};

use crate::flags::{Level, Logger};

/// Prints the events that `is_logged` selects.
struct LogLayer<F> {
    logger: Logger,
    is_logged: F,
    outputs: Vec<Output>,
}

/// A destination of the log.
pub(crate) enum Output {
    Stdout,
    Stderr,
    File(File),
}

impl Output {
    /// Opens a value of `--log-outputs`.
    pub fn open(name: &str) -> io::Result<Self> {
        Ok(match name {
            "stdout" => Output::Stdout,
            "stderr" | "default" | "" => Output::Stderr,
            "systemd/journal" => {
                return Err(io::Error::other("mini-etcd does not write to the journal"));
            }
            path => Output::File(File::options().append(true).create(true).mode(0o600).open(path)?),
        })
    }

    /// A log that cannot be written does not stop the member.
    fn write(&self, line: &[u8]) {
        drop(match self {
            Output::Stdout => io::stdout().write_all(line),
            Output::Stderr => io::stderr().write_all(line),
            Output::File(file) => (&*file).write_all(line),
        });
    }
}

/// Starts the logging of a member.
///
/// # Panics
/// As [`start_with`].
pub(crate) fn start_at(logger: Logger, level: Level, outputs: Vec<Output>) {
    let level = match level {
        Level::Debug => tracing::Level::DEBUG,
        Level::Info => tracing::Level::INFO,
        Level::Warn => tracing::Level::WARN,
        Level::Error | Level::Panic | Level::Fatal => tracing::Level::ERROR,
    };
    let is_logged = move |event: &tracing::Metadata<'_>| {
        event.target().starts_with("mini_etcd") && *event.level() <= level
    };
    install(LogLayer { logger, is_logged, outputs });
}

/// Starts the logging of the events that `is_logged` selects.
///
/// # Panics
/// If the process already logs.
pub fn start_with(
    logger: Logger,
    is_logged: impl Fn(&tracing::Metadata<'_>) -> bool + Send + Sync + 'static,
) {
    install(LogLayer { logger, is_logged, outputs: vec![Output::Stderr] });
}

fn install(layer: impl tracing::Subscriber + Send + Sync) {
    tracing::subscriber::set_global_default(layer).expect("main sets the only subscriber");
}

impl<F: Fn(&tracing::Metadata<'_>) -> bool + 'static> tracing::Subscriber for LogLayer<F> {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        (self.is_logged)(metadata)
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
    fn event(&self, event: &tracing::Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let time = jiff::Timestamp::now();
        let level = event.metadata().level().as_str();
        let line = match self.logger {
            Logger::Capnslog => {
                let first = level.chars().next().unwrap_or(' ');
                format!("{time:.6} {first} | {}{}\n", fields.message, fields.text())
            }
            Logger::Zap => {
                let head = [
                    ("level", Value::from(level.to_lowercase())),
                    ("ts", format!("{time:.3}").into()),
                    ("caller", event.metadata().target().into()),
                    ("msg", fields.message.into()),
                ];
                let all: Map<String, Value> =
                    head.into_iter().map(|(k, v)| (k.to_owned(), v)).chain(fields.rest).collect();
                format!("{}\n", Value::Object(all))
            }
        };
        self.outputs.iter().for_each(|output| output.write(line.as_bytes()));
    }
}

/// The fields of an event.
#[derive(Default)]
struct Fields {
    message: String,
    rest: Vec<(String, Value)>,
}

impl Fields {
    fn text(&self) -> String {
        let mut text = String::new();
        for (name, value) in &self.rest {
            write!(text, " {name}={value}").expect("a string grows");
        }
        text
    }
}

impl Visit for Fields {
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.rest.push((field.name().into(), value.into()));
    }
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.rest.push((field.name().into(), value.into()));
    }
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.rest.push((field.name().into(), value.into()));
    }
    fn record_str(&mut self, field: &Field, value: &str) {
        self.rest.push((field.name().into(), value.into()));
    }
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.message = format!("{value:?}");
        } else {
            self.rest.push((field.name().into(), format!("{value:?}").into()));
        }
    }
}
