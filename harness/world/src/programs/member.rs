//! A real etcd as a member. Its flags come from the settings of the model, and its log names the leader.

use std::path::Path;

use harness_scenario::commands::Points;
use harness_scenario::given_programs::{ETCD, NEXT};
use harness_scenario::outcome::event_kind::{ETCD_LEADER, ETCD_READY};
use harness_scenario::{Scenario, Settings};
use mini_etcd::server::config::url;
use mini_etcd::server::{Config, InitialState};

use super::{Programs, Role, Spec};
use crate::base::unit::Program;
use crate::record::leaders::Leaders;

/// The packages that apply entries and store them, unless the scenario names others.
const PACKAGES: [&str; 6] = ["etcdserver", "cindex", "mvcc", "backend", "lease", "wal"];

/// Checks that the members of a run can be the programs that it has.
pub(crate) fn check(scenario: &Scenario, settings: &Settings) -> Result<(), String> {
    let is_real = scenario.has_real_etcd(settings);
    for version in scenario.etcd_upgrades() {
        let name = format!("{ETCD}-{version}");
        match (is_real, settings.program(&name).is_some()) {
            (false, true) => return Err(format!("--program {name} needs --program {ETCD}=PATH")),
            (_, false) if version == NEXT => {
                return Err(format!(
                    "a step upgrades etcd to `{NEXT}`: give --program {ETCD}=PATH and --program {name}=PATH"
                ));
            }
            _ => {}
        }
    }
    match is_real && settings.level("etcd-tls") == "on" {
        true => Err("TLS is not supported with a real etcd binary: set etcd-tls=off".to_owned()),
        false => Ok(()),
    }
}

impl Programs {
    /// Returns them if the members are real, which then report the leader to `leaders`.
    pub fn of_members(&self, leaders: &Leaders) -> Option<Programs> {
        self.0.state.lock().leaders = leaders.clone();
        self.0.request.scenario.has_real_etcd(&self.0.request.settings).then(|| self.clone())
    }

    /// Returns the path of the members at the start, or that after an upgrade if the run has one for this version.
    pub fn etcd(&self, upgrade: Option<&str>) -> Option<&Path> {
        let name = upgrade.map_or_else(|| ETCD.to_owned(), |version| format!("{ETCD}-{version}"));
        self.0.request.settings.program(&name)
    }

    /// Returns the program of a member. `config` gives its settings at each start.
    pub fn member(
        &self,
        path: &Path,
        machine: &str,
        config: impl Fn() -> Config + Send + Sync + 'static,
    ) -> Program {
        let mut points: Points = self.0.request.scenario.commands.member_points.clone();
        if points.patterns.is_empty() {
            points.patterns = PACKAGES.map(str::to_owned).into();
        }
        let (path, programs, member) =
            (path.display().to_string(), self.clone(), machine.to_owned());
        let spec = move || Spec {
            name: ETCD.to_owned(),
            words: [path.clone()].into_iter().chain(flags(&config())).collect(),
            number: 1,
            points: points.clone(),
            role: Role::Member,
            forward: None,
        };
        self.supervised(spec, move |line| programs.read_line(&member, line))
    }

    /// Follows the role of a member. Every release has these messages, as text or inside JSON.
    fn read_line(&self, member: &str, line: &str) {
        if line.contains("ready to serve client requests") {
            tracing::info!(kind = ETCD_READY, member, "etcd member {member} serves clients");
        }
        let Some((role, term)) = role_in(line) else { return };
        let leaders = self.0.state.lock().leaders.clone();
        leaders.record_role(member, term, role == "leader");
        if role == "leader" {
            tracing::info!(
                kind = ETCD_LEADER,
                member,
                term,
                "{member} became leader at term {term}"
            );
        }
    }
}

fn role_in(line: &str) -> Option<(&str, u64)> {
    let (role, rest) = line.split_once(" became ")?.1.split_once(" at term ")?;
    Some((role, rest.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()?))
}

fn flags(config: &Config) -> Vec<String> {
    let urls = |addresses: &[_]| Vec::from_iter(addresses.iter().copied().map(url)).join(",");
    let members =
        config.initial_cluster.iter().map(|(name, peer)| format!("{name}={}", url(*peer)));
    let state = if config.initial_state == InitialState::New { "new" } else { "existing" };
    let flags = [
        ("name", config.name.clone()),
        ("data-dir", ETCD.to_owned()),
        ("listen-client-urls", urls(&config.client_addrs)),
        ("advertise-client-urls", urls(&config.advertise_clients)),
        ("listen-peer-urls", urls(&config.peer_addrs)),
        ("initial-advertise-peer-urls", url(config.advertise_peer)),
        ("initial-cluster", Vec::from_iter(members).join(",")),
        ("initial-cluster-state", state.to_owned()),
        ("snapshot-count", config.snapshot_count.to_string()),
    ];
    let quota = config.quota_bytes.map(|bytes| ("quota-backend-bytes", bytes.to_string()));
    // Without the flag, a release keeps its own default.
    let pre_vote = config.pre_vote.then(|| ("pre-vote", "true".to_owned()));
    flags
        .into_iter()
        .chain(quota)
        .chain(pre_vote)
        .map(|(name, value)| format!("--{name}={value}"))
        .collect()
}

#[test]
fn role_is_read_from_text_and_from_json() {
    let text = "raft2018/03/01 12:00:00 INFO: 8e9e05c52164694d became leader at term 12";
    let json = r#"{"logger":"raft","msg":"8e9e05c52164694d became pre-candidate at term 3"}"#;
    let lines = [text, json, "peer 8e9e05c52164694d became active"];
    assert_eq!(lines.map(role_in), [Some(("leader", 12)), Some(("pre-candidate", 3)), None]);
}
