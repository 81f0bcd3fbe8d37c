//! The table of actions: everything about an action that does not depend on its arguments.
//!
//! To add an action, add a row and follow the compiler errors. `CONTRIBUTING.md` lists the steps.

use crate::system::SystemKind;

/// What an action is to an analysis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionClass {
    /// It injects a fault.
    Fault,
    /// It ends faults.
    Repair,
    /// It is a routine operation on a service or on etcd.
    Operation,
    /// It changes settings, webhooks, machines or the load of a bank.
    Change,
}

/// What an action needs besides its kind of system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// Real binaries.
    RealPrograms,
    /// The current Kubernetes release.
    CurrentKubernetes,
}

struct Row {
    keyword: &'static str,
    event_name: &'static str,
    class: ActionClass,
    systems: &'static [SystemKind],
    requirements: &'static [Requirement],
    keys: &'static [&'static str],
    /// For each key: its default if it is optional, which can be empty.
    defaults: &'static [&'static [&'static str]],
    other_name: &'static [&'static str],
    description: &'static str,
}

macro_rules! actions {
    ($($(#[doc = $line:literal])* $kind:ident $keyword:literal $(as $event_name:literal)? $(or $other:literal)?,
        $class:ident, [$($system:ident),+] $(needs $requirement:ident)?, [$($key:literal $(= $default:literal)?),*];)*) => {
        /// An action without its arguments.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ActionKind {
            $(#[doc = concat!("`", $keyword, "`")] $kind,)*
        }

        impl ActionKind {
            /// All kinds, in the order of the table.
            pub const ALL: &[ActionKind] = &[$(ActionKind::$kind),*];
        }

        const ROWS: &[Row] = &[$(Row {
            keyword: $keyword,
            event_name: [$($event_name,)? $keyword][0],
            class: ActionClass::$class,
            systems: &[$(SystemKind::$system),+],
            requirements: &[$(Requirement::$requirement)?],
            keys: &[$($key),*],
            defaults: &[$(&[$($default)?]),*],
            other_name: &[$($other)?],
            description: concat!($($line),*),
        }),*];
    };
}

// Each row has the description for users, the keyword, the class, the systems and the keys. A key with
// `=` is optional. `as` gives an older name, which stays in events and results because the run digest
// covers it, and `or` the name of the same fault in operator tests. Files may use these names too.
// `needs` adds a `Requirement`. `fuzz` and `verify --random` draw by the order of the rows.
actions! {
    /// Deploys a version. A new service starts with `replicas` pods.
    Deploy "deploy", Operation, [Kubernetes], ["service", "version", "replicas" = "2"];
    /// Restores the previous version.
    Rollback "rollback", Operation, [Kubernetes], ["service"];
    /// Changes the number of pods, from 0 to 100.
    Scale "scale", Operation, [Kubernetes], ["service", "replicas"];
    /// Deletes the proxies one by one, and their DaemonSet replaces them. `within` is the time from
    /// the first new proxy to the last.
    RestartMesh "restart-mesh", Operation, [Kubernetes], ["within"];
    /// Restarts the apiservers one by one.
    RestartApiservers "restart-apiservers" or "apiserver-restart", Operation, [Kubernetes], [];
    /// Reports the step's `symptom` (required) and changes nothing.
    Report "report", Operation, [Kubernetes], [];
    /// Deletes all Services without endpoints.
    DeleteEmptyServices "delete-empty-services", Operation, [Kubernetes], [];
    /// Restarts the members one by one with `version`, which can also be the same or older.
    EtcdUpgrade "etcd-upgrade", Operation, [Kubernetes, Standalone], ["version"];
    /// Adds members one by one until there are `members`, at most 9. Never removes any.
    EtcdGrow "etcd-grow", Operation, [Kubernetes, Standalone], ["members"];
    /// Restarts the initial members (the apiservers' endpoints) one by one, or all members without
    /// Kubernetes.
    EtcdRollingRestart "etcd-rolling-restart", Operation, [Kubernetes, Standalone], [];
    /// Powers machines off. Unsynced data is lost.
    PowerOff "power-off", Fault, [Kubernetes, Standalone], ["on"];
    /// Powers machines on and restarts their programs.
    PowerOn "power-on", Repair, [Kubernetes, Standalone], ["on"];
    /// Kills the machines' system processes, which restart after a second. Pods keep running.
    Kill "kill", Fault, [Kubernetes, Standalone], ["on"];
    /// Pauses the machines' system processes.
    Pause "pause", Fault, [Kubernetes, Standalone], ["on", "duration"];
    /// Drops packets between two groups of machines; with `one-way = true`, only those sent by `from`.
    Partition "partition" as "cut", Fault, [Kubernetes, Standalone], ["from", "to", "one-way" = "", "duration" = ""];
    /// Adds `amount` of latency between two groups.
    SlowLink "slow-link", Fault, [Kubernetes, Standalone], ["from", "to", "amount", "duration" = ""];
    /// Drops a percentage of packets between two groups, such as `"5%"` (at most 90 %). TCP
    /// retransmits them, so programs see delays.
    PacketLoss "packet-loss", Fault, [Kubernetes, Standalone], ["from", "to", "amount", "duration" = ""];
    /// Drops all packets on existing connections, without a reset. New connections work.
    DropConnections "drop-connections" or "dropped-connections", Fault, [Kubernetes, Standalone], ["from", "to"];
    /// Adds `amount` of latency to each disk access. A real program waits only when it syncs.
    SlowDisk "slow-disk", Fault, [Kubernetes, Standalone], ["on", "amount", "duration" = ""];
    /// Fails writes that need more space.
    DiskFull "disk-full" as "full-disk", Fault, [Kubernetes, Standalone], ["on", "duration" = ""];
    /// Fails every disk access.
    DiskError "disk-error" as "failing-disk", Fault, [Kubernetes, Standalone], ["on", "duration" = ""];
    /// Sets the wall clock forward by `amount`.
    ClockSkew "clock-skew" as "skew", Fault, [Kubernetes, Standalone], ["on", "amount", "duration" = ""];
    /// Ends all faults and powers all machines on.
    Heal "heal", Repair, [Kubernetes, Standalone], [];
    /// Changes a service's keys with a rollout through the API.
    Configure "configure", Change, [Kubernetes], ["service", "set"];
    /// Changes `[control-plane]` keys.
    ConfigureControlPlane "configure-control-plane", Change, [Kubernetes], ["set"];
    /// Deletes a service's Deployment or DaemonSet; `deploy` recreates it. Needs Kubernetes 1.35.
    Remove "remove", Change, [Kubernetes] needs CurrentKubernetes, ["service"];
    /// Registers a webhook for a service whose role is `webhook`. Needs Kubernetes 1.35.
    InstallWebhook "install-webhook", Change, [Kubernetes] needs CurrentKubernetes, ["service", "set" = ""];
    /// Unregisters a webhook. Needs Kubernetes 1.35.
    RemoveWebhook "remove-webhook", Change, [Kubernetes] needs CurrentKubernetes, ["service"];
    /// Cordons workers and deletes their pods, except DaemonSet pods.
    Drain "drain", Change, [Kubernetes], ["on"];
    /// Makes workers schedulable again.
    Uncordon "uncordon", Change, [Kubernetes], ["on"];
    /// Stops each master in turn for `duration`.
    UpgradeMasters "upgrade-masters", Change, [Kubernetes], ["version" = "", "duration" = "1m"];
    /// Drains each worker in turn and powers it off for `duration`.
    UpgradeNodes "upgrade-nodes", Change, [Kubernetes], ["version" = "", "duration" = "1m"];
    /// Compacts and defragments etcd, and disarms its alarms.
    EtcdDefrag "etcd-defrag", Change, [Kubernetes], [];
    /// Adds `rate` requests per second to an `app` journey.
    Surge "surge", Change, [Kubernetes], ["journey", "rate", "duration"];
    /// Creates or updates objects. `manifest` takes the same values as `manifests`.
    Apply "apply", Change, [Kubernetes] needs CurrentKubernetes, ["manifest"];
    /// Merges the YAML in `patch` into objects. A list is applied as a JSON patch.
    Patch "patch", Change, [Kubernetes] needs CurrentKubernetes, ["object", "namespace" = "", "selector" = "", "patch"];
    /// Deletes the objects that `object` selects, or those in `manifest`.
    Delete "delete", Change, [Kubernetes] needs CurrentKubernetes, ["object" = "", "namespace" = "", "selector" = "", "manifest" = ""];
    /// The workers in `on` cannot pull the images that match `image`.
    PullError "pull-error", Fault, [Kubernetes] needs CurrentKubernetes, ["on" = "all nodes", "image" = "*", "duration" = ""];
    /// Prints and injects a random fault schedule that spans `within`.
    Chaos "chaos", Fault, [Standalone], ["within"];
    /// Removes a member and adds one on a new machine.
    EtcdReplace "etcd-replace", Operation, [Standalone], ["on"];
    /// Removes unresponsive members one by one, until etcd rejects a removal.
    RemoveSilentMembers "remove-silent-members", Operation, [Standalone], [];
    /// Removes unresponsive members, then adds replacements in zones that have power.
    ReplaceSilentMembers "replace-silent-members", Operation, [Standalone], [];
    /// Sends one write to `member` and reports the result.
    Put "put", Operation, [Standalone], ["member"];
    /// Sends one read to `member` and reports the result.
    Get "get", Operation, [Standalone], ["member", "serializable" = ""];
    /// Compares the store with all acknowledged writes.
    Audit "audit", Operation, [Standalone], [];
    /// Stops a thread [inside a real Go program](real-programs/reference.md#points-and-traps), then
    /// kills the program. Needs `point` or `function`.
    Trap "trap", Fault, [Kubernetes, Standalone] needs RealPrograms, ["on", "function" = "", "point" = ""];
    /// Runs a [command](real-programs/reference.md#commands-as-faults) on the machines. `undo` runs
    /// when the fault ends.
    Command "command", Fault, [Standalone] needs RealPrograms, ["on", "command", "undo" = "", "duration" = ""];
    /// Flips one bit in a real program's [data file](real-programs/reference.md#damaged-files).
    FlipBit "flip-bit", Fault, [Standalone] needs RealPrograms, ["on", "file"];
    /// Truncates a real program's data file.
    TruncateFile "truncate-file", Fault, [Standalone] needs RealPrograms, ["on", "file"];
    /// [Replaces the manifests](outages/manifests.md#releases) with `manifest`: applies its objects, deletes the
    /// others, and runs Helm's upgrade hooks.
    Release "release", Change, [Kubernetes] needs CurrentKubernetes, ["manifest"];
}

impl ActionKind {
    /// Returns the kinds that a system has without real programs.
    pub fn of(system: SystemKind) -> impl Iterator<Item = ActionKind> + Clone {
        Self::ALL
            .iter()
            .copied()
            .filter(move |kind| kind.is_in(system) && !kind.needs(Requirement::RealPrograms))
    }

    /// Whether it has this requirement.
    pub fn needs(self, requirement: Requirement) -> bool {
        self.row().requirements.contains(&requirement)
    }

    /// Returns the kind with one of its [`names`](Self::names).
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.names().any(|it| it == name))
    }

    /// Returns its keyword, and then the other names that a file can use.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        let Row { keyword, event_name, other_name, .. } = self.row();
        let older = Some(event_name).filter(|name| *name != keyword);
        [keyword].into_iter().chain(older).chain(*other_name).copied()
    }

    /// Returns its effect, in sentences of Markdown.
    pub fn description(self) -> &'static str {
        self.row().description.trim()
    }

    /// Returns its keys. An optional one has its default, which can be empty.
    pub fn arguments(self) -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
        let defaults = self.row().defaults.iter().map(|default| default.first().copied());
        self.keys().iter().copied().zip(defaults)
    }

    /// Returns the kind whose steps log events of the kind `event`: `step.cut`.
    pub(crate) fn of_event(event: &str) -> Option<Self> {
        let name = event.strip_prefix("step.")?;
        Self::ALL.iter().copied().find(|kind| kind.event_name() == name)
    }

    /// Returns its name in scenario files.
    pub fn keyword(self) -> &'static str {
        self.row().keyword
    }

    /// Returns its name in events and results.
    pub(crate) fn event_name(self) -> &'static str {
        self.row().event_name
    }

    /// Returns its class.
    pub fn class(self) -> ActionClass {
        self.row().class
    }

    /// Whether scenarios of this system can have it.
    pub fn is_in(self, system: SystemKind) -> bool {
        self.row().systems.contains(&system)
    }

    /// Returns the keys of its arguments, also the optional ones.
    pub fn keys(self) -> &'static [&'static str] {
        self.row().keys
    }

    fn row(self) -> &'static Row {
        &ROWS[self as usize]
    }
}
