//! A recipe for the installed Redis server.

use super::{Program, percent_encode};

const SERVER: &str = "redis-server";
const NOT_INSTALLED: &str = "Redis is not installed; install the Debian package `redis-server`, or put `redis-server` on the PATH";
const DEFAULT_PORT: &str = "6379";

/// The installed Redis server, for [`Sim::program`](crate::Sim::program).
///
/// It has Redis's own defaults, so a kill loses all writes since the last snapshot. Zeros that a power
/// loss leaves at the end of its log are cut off, as by `redis-check-aof --fix`.
///
/// ```
/// let redis = anatomy_cluster::Redis::new().set("appendonly", "yes").set("appendfsync", "always");
/// assert_eq!(redis.url("cache"), "redis://cache:6379");
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "pass it to `Sim::program`"]
#[non_exhaustive]
pub struct Redis {
    /// Some directives, such as `save` and `user`, can be repeated.
    settings: Vec<(String, String)>,
}

impl Redis {
    /// Returns a server that accepts connections from all hosts.
    pub fn new() -> Self {
        Redis::default()
    }

    /// Adds a line to `redis.conf`. Spaces separate the words of the value, as in
    /// `set("replicaof", "primary 6379")`, except in a password.
    ///
    /// # Panics
    /// If the name or the value contains a line break.
    #[track_caller]
    pub fn set(mut self, name: &str, value: impl ToString) -> Self {
        let value = value.to_string();
        let is_one_line = ![name, &value].iter().any(|text| text.contains(['\n', '\r']));
        assert!(is_one_line, "the Redis setting {name:?} contains a line break");
        self.settings.push((name.to_ascii_lowercase(), value));
        self
    }

    /// Returns the URL of the server when it runs on `host`.
    pub fn url(&self, host: &str) -> String {
        let password =
            self.get("requirepass").map(|password| format!(":{}@", percent_encode(password)));
        format!(
            "redis://{}{host}:{}",
            password.unwrap_or_default(),
            self.get("port").unwrap_or(DEFAULT_PORT)
        )
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.settings.iter().rfind(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    fn configuration(&self) -> String {
        let mut text = "protected-mode no\n".to_owned();
        for (name, value) in &self.settings {
            if value.is_empty() || name == "requirepass" || name == "masterauth" {
                text +=
                    &format!("{name} \"{}\"\n", value.replace('\\', r"\\").replace('"', "\\\""));
            } else {
                text += &format!("{name} {value}\n");
            }
        }
        text
    }
}

impl From<&Redis> for Program {
    fn from(redis: &Redis) -> Self {
        let server =
            Program::new(SERVER).arg("/data/redis.conf").file("redis.conf", redis.configuration());
        match server.command.find() {
            Ok(_) => Program { is_repaired: true, ..server },
            Err(_) => Program::unavailable(SERVER, NOT_INSTALLED.to_owned()),
        }
    }
}

impl From<Redis> for Program {
    fn from(redis: Redis) -> Self {
        Program::from(&redis)
    }
}
