//! A recipe for the installed Redis server.

use super::recipe::{Recipe, Server};
use super::{Program, percent_encode};

const SERVER: &str = "redis-server";
const CLIENT: &str = "redis-cli";
const NOT_INSTALLED: &str = "Redis is not installed; install the Debian package `redis-server`, or put `redis-server` on the PATH";
const SYNCHRONIZED: &str = "MASTER <-> REPLICA sync: Finished with success";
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
    primary: Option<String>,
}

impl Redis {
    /// Returns a server that accepts connections from all hosts.
    pub fn new() -> Self {
        Redis::default()
    }

    /// Adds a line to `redis.conf`. Spaces separate the words of the value, as in
    /// `set("save", "60 1")`, except in a password.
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

    /// Makes it a replica of the `Redis` on `host`, until [`Sim::promote`](crate::Sim::promote). Give both the same
    /// port and password. It is ready when it has copied that server.
    pub fn replica_of(self, host: &str) -> Self {
        Redis { primary: Some(host.to_owned()), ..self }
    }

    /// Returns the URL of the server when it runs on `host`.
    pub fn url(&self, host: &str) -> String {
        let password =
            self.get("requirepass").map(|password| format!(":{}@", percent_encode(password)));
        format!("redis://{}{host}:{}", password.unwrap_or_default(), self.port())
    }

    fn port(&self) -> &str {
        self.get("port").unwrap_or(DEFAULT_PORT)
    }

    fn recipe(&self) -> Recipe {
        let (port, password) =
            (self.port().to_owned(), self.get("requirepass").unwrap_or_default().to_owned());
        let mut client = vec![CLIENT, "-p", &port];
        client.extend(
            (!password.is_empty())
                .then_some(["--no-auth-warning", "-a", &password])
                .into_iter()
                .flatten(),
        );
        let by_setting =
            self.get("replicaof").and_then(|it| it.split(' ').next()).map(str::to_owned);
        Recipe {
            client: client.into_iter().map(str::to_owned).collect(),
            primary: self.primary.clone().or(by_setting),
            server: Server::Redis { port, password },
        }
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.settings.iter().rfind(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    fn configuration(&self) -> String {
        let mut text = "protected-mode no\n".to_owned();
        let replication = self.primary.iter().flat_map(|host| {
            let password = self.get("requirepass").unwrap_or_default();
            [
                ("replicaof".to_owned(), format!("{host} {}", self.port())),
                ("masterauth".to_owned(), password.to_owned()),
            ]
        });
        for (name, value) in replication.chain(self.settings.iter().cloned()) {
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
        // A replica listens long before it has the data.
        let server = if redis.primary.is_some() { server.ready_line(SYNCHRONIZED) } else { server };
        match server.command.find() {
            Ok(_) => Program { is_repaired: true, recipe: Some(redis.recipe()), ..server },
            Err(_) => Program::unavailable(SERVER, NOT_INSTALLED.to_owned()),
        }
    }
}

impl From<Redis> for Program {
    fn from(redis: Redis) -> Self {
        Program::from(&redis)
    }
}
