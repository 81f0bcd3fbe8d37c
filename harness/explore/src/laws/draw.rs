//! Draws the system of a case: machines, workload, numbers and acts.
//!
//! Clusters and rates are small, so that a run takes about a second. Versions are the current ones, which have
//! no modelled defect.

use harness_env::Rng;
use harness_env::rng::{derive, derive_n};
use harness_scenario::SystemKind;
use toml::value::Datetime;
use toml::{Table, Value, toml};

use super::case::{Case, REST, array};

/// The services of a bank. The first one begins every journey.
pub(super) const SERVICES: [&str; 3] = ["edge", "shop", "ledger"];

/// The length of the last act in seconds. A proxy avoids a failed endpoint for up to five minutes, and TCP waits
/// up to two for a retransmission.
const fn rest_seconds(system: SystemKind) -> u64 {
    match system {
        SystemKind::Kubernetes => 540,
        SystemKind::Standalone => 300,
    }
}

/// A case that is being drawn.
pub(super) struct Draw {
    pub rng: Rng,
    pub case: Case,
    pub system: SystemKind,
    pub zones: &'static [&'static str],
    pub members: u64,
    pub masters: u64,
    pub workers: u64,
    /// Whether the bank has the optional keys, and steps that need them.
    pub has_platform: bool,
}

/// An act in which steps can be drawn.
pub(super) struct Window {
    pub name: String,
    /// Its beginning, in seconds from time zero.
    pub starts: u64,
    pub seconds: u64,
    /// Whether it ends at a fixed time.
    pub is_fixed: bool,
}

impl Case {
    /// Draws the case with this number.
    pub fn draw(number: u64) -> Case {
        let mut draw = Draw::new(number);
        match draw.system {
            SystemKind::Kubernetes => draw.kubernetes(),
            SystemKind::Standalone => draw.etcd(),
        }
        for (name, levels) in [
            ("reaction", &[0, 5, 30][..]),
            ("recheck-interval", &[0, 10, 60]),
            ("snapshot-count", &[100, 1000]),
        ] {
            if draw.rng.chance(0.25) {
                let value = draw.one_of(levels);
                draw.number(name, value);
            }
        }
        let windows = draw.acts();
        draw.steps(&windows);
        draw.record();
        draw.etcd_clients();
        draw.rule();
        draw.case
    }
}

impl Draw {
    fn new(number: u64) -> Self {
        let mut rng = Rng::from_key(derive_n(derive(0, "random scenario"), number));
        let system = if rng.chance(0.4) { SystemKind::Kubernetes } else { SystemKind::Standalone };
        let zones = &["a", "b", "c"][..=rng.below(3) as usize];
        let sizes: &[u64] =
            if system == SystemKind::Kubernetes { &[1, 1, 3] } else { &[1, 2, 3, 3, 3, 4, 5] };
        let members = *rng.pick(sizes).expect("there are sizes");
        let (masters, workers) = (1 + rng.below(2), 2 + rng.below(2));
        let (title, seed, zero) =
            (format!("Random scenario {number}"), rng.below(1000) as i64, moment(0));
        let (names, count) = (zones.to_vec(), members as i64);
        let mut file = toml! {
            title = title
            summary = "Drawn by `anatomy verify --random`."
            seed = seed
            [cluster]
            zones = names
            etcd-members = count
        };
        file.insert("time-zero".into(), zero);
        let case = Case { file, set: Vec::new(), extra: None };
        let has_platform = system == SystemKind::Kubernetes && number % 2 == 1;
        Draw { rng, case, system, zones, members, masters, workers, has_platform }
    }

    pub fn one_of<T: Copy>(&mut self, items: &[T]) -> T {
        *self.rng.pick(items).expect("there is a choice")
    }

    pub fn push(&mut self, key: &str, table: Table) {
        array(&mut self.case.file, key).push(table.into());
    }

    /// Declares a factor with these levels in random order, and sometimes sets its second one.
    pub fn factor(&mut self, name: &str, kind: &str, mut levels: Vec<String>) {
        self.rng.shuffle(&mut levels);
        if let Some(level) = levels.get(1).filter(|_| self.rng.chance(0.4)) {
            self.case.set.push(format!("{name}={level}"));
        }
        let assumption = self.rng.chance(0.2);
        self.push(
            "factor",
            toml! { name = name kind = kind levels = levels assumption = assumption },
        );
    }

    fn switch(&mut self, name: &str, levels: &[&str]) {
        if self.rng.chance(0.2) {
            self.factor(name, "environment", levels.iter().map(ToString::to_string).collect());
        }
    }

    fn number(&mut self, name: &str, value: i64) {
        self.push("number", toml! { name = name default = value min = value max = value });
    }

    fn journey(&mut self, name: &str, entry: &str) -> Table {
        let (rate, objective) = (self.one_of(&[0.3, 0.5, 1.0]), self.one_of(&[0.9, 0.99]));
        let critical = self.rng.chance(0.7);
        toml! { name = name entry = entry rate = rate objective = objective critical = critical }
    }

    fn workload(&mut self, patience: &[&str], journeys: Vec<Table>) {
        let patience = self.one_of(patience);
        let workload = toml! { patience = patience journey = journeys };
        self.case.file.insert("workload".into(), workload.into());
    }

    fn kubernetes(&mut self) {
        let (namespace, masters) = (self.one_of(&["default", "shop"]), self.masters as i64);
        let cluster = self.case.file["cluster"].as_table_mut().expect("a table");
        cluster.extend(toml! { namespace = namespace apiservers = masters });
        for (n, name) in SERVICES.into_iter().enumerate() {
            let replicas = 1 + self.rng.below(2) as i64;
            let is_everywhere = n == 0 && self.rng.chance(0.7);
            let service = match is_everywhere {
                true => toml! { name = name },
                false => toml! { name = name replicas = replicas },
            };
            self.push("service", service);
        }
        if self.has_platform {
            self.platform();
        }
        let services = (self.case.tables("service").count() as u64 + self.rng.below(2)) as i64;
        self.number("services", services);
        self.number("workers", self.workers as i64);
        let mut journeys = Vec::new();
        for (name, entry, path, chance) in [
            ("browse", "app", &SERVICES[..2], 1.0),
            ("pay", "data-centre", &[SERVICES[0], SERVICES[2]][..], 0.3),
            ("health", "health-check", &SERVICES[..], 0.3),
        ] {
            if self.rng.chance(chance) {
                let (mut journey, path, mesh) =
                    (self.journey(name, entry), path.to_vec(), name != "pay");
                journey.extend(toml! { path = path mesh = mesh });
                journeys.push(journey);
            }
        }
        if self.has_platform {
            journeys.push(self.api_journey());
        }
        self.workload(if self.has_platform { &["15s"] } else { &["3s", "10s"] }, journeys);
        self.switch("standin", &["on", "off"]);
        self.switch("leader-lock", &["configmaps", "endpoints"]);
        if self.rng.chance(0.5) {
            self.case
                .file
                .insert("versions".into(), toml! { kubernetes = "1.35" etcd = "3.4" }.into());
        }
    }

    fn etcd(&mut self) {
        self.case.file.insert("world".into(), "etcd".into());
        let mut journeys = vec![self.journey("writes", "write")];
        for (name, entry, quorum) in
            [("reads", "read", true), ("stale-reads", "serializable-read", false)]
        {
            if self.rng.chance(0.4) {
                let mut journey = self.journey(name, entry);
                journey.insert("quorum".into(), quorum.into());
                journeys.push(journey);
            }
        }
        self.workload(&["1s", "5s"], journeys);
        for kind in ["kv", "transfer", "lock", "read", "watch"] {
            if self.rng.chance(0.15) {
                let (count, pause) = (1 + self.rng.below(2) as i64, self.one_of(&["2s", "5s"]));
                self.push("client", toml! { kind = kind count = count pause = pause });
            }
        }
        self.switch("members", &["1", "3", "5"]);
        self.switch("reads", &["quorum", "serializable"]);
    }

    /// Adds one or two acts for steps, and the last act.
    fn acts(&mut self) -> Vec<Window> {
        let (mut windows, mut starts) = (Vec::new(), 0);
        for name in &["first", "second"][..=usize::from(self.rng.chance(0.3))] {
            let (name, seconds) = ((*name).to_owned(), self.one_of(&[60, 120, 180]));
            let is_fixed = self.rng.chance(0.85);
            let mut act = Table::from_iter([("name".into(), name.clone().into())]);
            act.insert("starts".into(), moment(starts));
            match is_fixed {
                true => act.extend([("ends".to_owned(), moment(starts + seconds))]),
                false => {
                    let limit = format!("{seconds}s");
                    act.extend(toml! { settle-time = "30s" max-duration = limit });
                }
            }
            self.push("act", act);
            windows.push(Window { name, starts, seconds, is_fixed });
            starts += seconds + self.one_of(&[0, 0, 3600]);
        }
        let ends = starts + rest_seconds(self.system);
        let rest = [("name", REST.into()), ("starts", moment(starts)), ("ends", moment(ends))];
        self.push("act", rest.into_iter().map(|(key, value)| (key.to_owned(), value)).collect());
        windows
    }

    /// Sometimes adds a recorded incident, which must change no run.
    fn record(&mut self) {
        if self.rng.chance(0.1) {
            self.push("phase", toml! { name = "partial" starts = "9:00:30" source = "none" });
            self.push("reference", toml! { at = "09:01" text = "an alert" source = "none" });
        }
    }
}

/// Returns the clock time that is `seconds` after time zero.
pub(super) fn clock(seconds: u64) -> String {
    format!("{:02}:{:02}:{:02}", 9 + seconds / 3600, seconds / 60 % 60, seconds % 60)
}

fn moment(seconds: u64) -> Value {
    let moment: Datetime =
        format!("2024-05-14T{}Z", clock(seconds)).parse().expect("a date and time");
    moment.into()
}
