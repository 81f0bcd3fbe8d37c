//! Draws the steps of a case from every action, target and key.

use harness_scenario::{ActionClass, ActionKind as Kind, Requirement};
use harness_scenario::{Symptom, SystemKind};
use toml::{Table, toml};

use super::case::{REST, STEP_FACTOR};
use super::draw::{Draw, SERVICES, Window, clock};

/// Whether both systems have an action.
fn is_shared(kind: Kind) -> bool {
    kind.is_in(SystemKind::Kubernetes) && kind.is_in(SystemKind::Standalone)
}

/// Whether an action injects or ends a fault of machines. `chaos`, which only etcd has, counts as an
/// operation.
fn is_fault(kind: Kind) -> bool {
    matches!(kind.class(), ActionClass::Fault | ActionClass::Repair) && is_shared(kind)
}

/// Returns the other actions of a system that need no optional key, its own ones first.
fn operations(system: SystemKind) -> Vec<Kind> {
    let needs_keys = |kind: Kind| {
        kind.class() == ActionClass::Change || kind.needs(Requirement::CurrentKubernetes)
    };
    let is_operation = |kind: &Kind| !is_fault(*kind) && !needs_keys(*kind);
    let mut all: Vec<_> = Kind::of(system).filter(is_operation).collect();
    all.sort_by_key(|kind| is_shared(*kind));
    all
}

impl Draw {
    /// Adds steps to the acts, usually a `heal` after them, and chooses the extra step.
    pub(super) fn steps(&mut self, windows: &[Window]) {
        // The steps, each with the number of its act and its second in that act.
        let mut steps: Vec<((usize, u64), Table)> = Vec::new();
        for _ in 0..=self.rng.below(6) {
            let act = self.rng.below(windows.len() as u64) as usize;
            let at = self.rng.below(windows[act].seconds + 1);
            let mut step = self.action(windows[act].seconds - at);
            self.condition(&mut step);
            steps.push(((act, at), self.timed(step, &windows[act], at)));
        }
        steps.sort_by_key(|(time, _)| *time);

        // A step moves the end of an act that waits for quiet.
        let act = self.rng.below(windows.len() as u64) as usize;
        if windows[act].is_fixed {
            let at = self.rng.below(windows[act].seconds + 1);
            let position = steps.partition_point(|(time, _)| *time <= (act, at));
            let step = self.idle_action();
            self.case.extra = Some((position, self.timed(step, &windows[act], at)));
        }
        steps.into_iter().for_each(|(_, step)| self.push("step", step));
        if self.rng.chance(0.7) {
            self.push("step", toml! { act = REST at = "+0s" actor = "repair" action = "heal" });
        }
    }

    fn timed(&mut self, mut step: Table, window: &Window, at: u64) -> Table {
        let at = match self.rng.below(3) {
            0 => format!("+{at}s"),
            1 => format!("+{} min {} s", at / 60, at % 60),
            _ => clock(window.starts + at),
        };
        let (act, actor) = (window.name.clone(), self.one_of(&["on-call", "team", "chance"]));
        step.extend(toml! { act = act at = at actor = actor });
        step
    }

    /// Draws an action with its arguments. `left` is the rest of the act in seconds.
    fn action(&mut self, left: u64) -> Table {
        if self.has_platform && self.rng.chance(0.4) {
            return self.change();
        }
        let kinds = match self.rng.chance(0.6) {
            true => Kind::of(self.system).filter(|kind| is_fault(*kind)).collect(),
            false => operations(self.system),
        };
        let action = self.one_of(&kinds);
        let (keyword, has) = (action.keyword(), |key| action.keys().contains(&key));
        let mut step = toml! { action = keyword };
        let mut set = |key: &str, value: toml::Value| step.insert(key.to_owned(), value);
        if has("from") {
            set("from", self.target_or_factor(true).into());
            set("to", self.target(true).into());
        } else if has("on") {
            let on = if is_fault(action) { self.target_or_factor(false) } else { self.member() };
            set("on", on.into());
        } else if has("member") {
            set("member", self.member().into());
        } else if has("service") {
            set("service", self.one_of(&SERVICES[1..]).into());
        }
        for (key, value) in self.own_arguments(action) {
            set(key, value);
        }
        let key = match action {
            Kind::Kill | Kind::Pause => Some("on"),
            _ => has("to").then_some("to"),
        };
        if let Some(key) = key.filter(|_| self.has_platform && self.rng.chance(0.6)) {
            // A target with a factor stays, because that factor must decide something.
            if let Some(old) =
                set(key, self.programs().into()).filter(|old| old.to_string().contains('{'))
            {
                set(key, old);
            }
        }
        let lasts = match action {
            Kind::Kill | Kind::DropConnections => Some(0),
            _ if action.arguments().any(|it| it == ("duration", None))
                || (has("duration") && self.rng.chance(0.7)) =>
            {
                let seconds = self.one_of(&[1, 8, 45, 100, 150, 3600]);
                set("duration", format!("{seconds}s").into());
                Some(seconds)
            }
            _ => None,
        };
        if let Some(every) = lasts.map(|lasts| lasts + self.one_of(&[1, 7, 20]))
            && every <= left
            && self.rng.chance(0.3)
        {
            set("every", format!("{every}s").into());
            set("times", (2 + self.rng.below((left / every).min(10)) as i64).into());
        }
        step
    }

    /// Draws the arguments of an action other than its targets and its duration.
    fn own_arguments(&mut self, action: Kind) -> Vec<(&'static str, toml::Value)> {
        use Kind::*;
        match action {
            Partition => vec![("one-way", self.rng.chance(0.5).into())],
            SlowLink | SlowDisk => vec![("amount", self.one_of(&["5ms", "200ms", "3s"]).into())],
            PacketLoss => vec![("amount", self.one_of(&["1%", "30%", "90%"]).into())],
            ClockSkew => vec![("amount", self.one_of(&["1ms", "30s", "2h"]).into())],
            Get => vec![("serializable", self.rng.chance(0.5).into())],
            Chaos | RestartMesh => vec![("within", self.one_of(&["10s", "1m"]).into())],
            EtcdUpgrade => vec![("version", "3.4".into())],
            EtcdGrow => vec![("members", (self.members as i64 + self.one_of(&[1, 2])).into())],
            Scale => vec![("replicas", (self.rng.below(4) as i64).into())],
            Deploy if self.rng.chance(0.3) => vec![
                ("service", "new".into()),
                ("replicas", self.one_of(&[1, 3]).into()),
                ("version", self.one_of(&["v2", "v3"]).into()),
            ],
            Deploy => vec![("version", self.one_of(&["v2", "v3"]).into())],
            PowerOff | PowerOn | Kill | Pause | DropConnections | DiskFull | DiskError | Heal
            | Rollback | RestartApiservers | Report | DeleteEmptyServices | EtcdRollingRestart
            | EtcdReplace | RemoveSilentMembers | ReplaceSilentMembers | Put | Audit => vec![],
            // `Draw::change` draws these.
            Configure | ConfigureControlPlane | Remove | InstallWebhook | RemoveWebhook => vec![],
            Drain | Uncordon | UpgradeMasters | UpgradeNodes | EtcdDefrag | Surge | Apply
            | Patch | Delete | PullError => vec![],
            // Random scenarios have neither real programs nor manifests.
            Trap | Command | FlipBit | TruncateFile | Release => vec![],
        }
    }

    /// Draws an action that sends nothing, and often changes nothing.
    fn idle_action(&mut self) -> Table {
        let (on, other) = (self.target(false), self.target(false));
        match self.rng.below(4) {
            0 => toml! { action = "heal" },
            1 => toml! { action = "partition" from = on to = other duration = "1ms" },
            2 => toml! { action = "disk-full" on = on duration = "1ms" },
            _ => toml! { action = "power-on" on = on },
        }
    }

    /// Sometimes makes a step depend on a factor or a symptom.
    fn condition(&mut self, step: &mut Table) {
        let action = step["action"].as_str().unwrap_or_default().to_owned();
        let choice = if action == "report" { self.rng.below(2) } else { self.rng.below(12) };
        if choice < 2 {
            step.insert("symptom".into(), self.one_of(Symptom::of(self.system)).name().into());
        }
        let (kind, levels): (_, &[&str]) = match choice {
            1 if action == "restart-mesh" => ("human", &["reactive", "forced", "canary", "off"]),
            1 => ("human", &["reactive", "forced", "off"]),
            2 => (self.one_of(&["fault", "environment", "latent"]), &["on", "off"]),
            _ => return,
        };
        let name = self.new_factor(kind, levels.iter().map(ToString::to_string).collect());
        step.insert("factor".into(), name.into());
    }

    fn new_factor(&mut self, kind: &str, levels: Vec<String>) -> String {
        let letter = char::from(b'a' + self.case.tables("factor").count() as u8);
        let name = format!("{STEP_FACTOR}{letter}");
        self.factor(&name, kind, levels);
        name
    }

    fn target_or_factor(&mut self, is_path: bool) -> String {
        let (one, other) = (self.target(is_path), self.target(is_path));
        match one != other && self.rng.chance(0.1) {
            true => format!("{{{}}}", self.new_factor("environment", vec![one, other])),
            false => one,
        }
    }

    /// Draws a target that is a single member. It may not exist.
    fn member(&mut self) -> String {
        match self.rng.below(3) {
            0 => "the leader".to_owned(),
            1 => "a follower".to_owned(),
            _ => format!("member {}", 1 + self.rng.below(self.members)),
        }
    }

    /// Draws a target of a fault. Only the end of a path can be the load balancer.
    fn target(&mut self, is_path: bool) -> String {
        let forms =
            if self.system == SystemKind::Kubernetes { 17 + u64::from(is_path) * 2 } else { 10 };
        match self.rng.below(forms) {
            0 => "all".to_owned(),
            1 => "all members".to_owned(),
            2 => format!("zone {}", self.one_of(self.zones)),
            3 => "the largest zone".to_owned(),
            4 => format!("{} running members", 1 + self.rng.below(self.members)),
            5 => format!("{}, {}", self.target(is_path), self.member()),
            6..10 => self.member(),
            10 => "all nodes".to_owned(),
            11 => "all masters".to_owned(),
            12 => format!("etcd-{}", 1 + self.rng.below(self.members)),
            13 => format!("master-{}", 1 + self.rng.below(self.masters)),
            14 => format!("node-1 to node-{}", 2 + self.rng.below(self.workers - 1)),
            15..17 => format!("node-{}", 1 + self.rng.below(self.workers)),
            _ => "load-balancer".to_owned(),
        }
    }
}
