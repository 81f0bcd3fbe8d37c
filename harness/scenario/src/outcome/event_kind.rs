//! The table of event kinds: how the timeline and reports treat each of them.
//!
//! Kinds of steps (`step.ACTION`) that need no row of their own share one.

use crate::Symptom;

/// The properties of a kind of event.
#[derive(Clone, Copy, Debug)]
pub struct EventKind {
    /// The value of the event's field `kind`.
    pub name: &'static str,
    /// When the timeline shows the event again.
    pub repetition: Repetition,
    /// The lane of the timeline in which reports draw it.
    pub lane: Lane,
    /// The sign with which reports draw it.
    pub tone: Tone,
    /// The symptom that operators recognize by it.
    pub symptom: Option<Symptom>,
    /// Whether the first such event of the main act is a link of the causal chain.
    pub is_link: bool,
    /// Whether it reports damage that remains when its cause has ended.
    pub is_lasting: bool,
}

/// When the timeline shows an event with the same kind, actor and subject again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repetition {
    /// Every time.
    Always,
    /// After half an hour.
    HalfHourly,
    /// Never.
    Once,
    /// After a pause. One entry stands for a series of events about the same service, from any actor.
    Series,
}

/// A lane of the timeline in reports, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Lane {
    Faults,
    Operators,
    Monitoring,
    StandIn,
    Mesh,
    Nodes,
    ControlPlane,
    Etcd,
    Clients,
    Other,
}

/// The meaning of an event for the health of the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// An action of the staff, or an injected fault.
    Action,
    /// A failure.
    Bad,
    /// The end of a failure.
    Good,
    /// Neither.
    Neutral,
}

impl EventKind {
    const fn new(name: &'static str, repetition: Repetition, lane: Lane, tone: Tone) -> Self {
        EventKind { name, repetition, lane, tone, symptom: None, is_link: false, is_lasting: false }
    }

    const fn shows(self, symptom: Symptom) -> Self {
        EventKind { symptom: Some(symptom), ..self }
    }

    const fn link(self) -> Self {
        EventKind { is_link: true, ..self }
    }

    const fn lasting(self) -> Self {
        EventKind { is_lasting: true, ..self }
    }

    /// Returns the row of a kind; `None` for kinds that the timeline leaves out.
    pub fn find(name: &str) -> Option<&'static EventKind> {
        let known = KINDS.iter().find(|kind| kind.name == name);
        known.or_else(|| name.starts_with("step.").then_some(&STEP))
    }
}

/// Declares a constant for each kind, and the table of all.
macro_rules! event_kinds {
    ($($constant:ident $name:literal $repetition:ident $lane:ident $tone:ident
       $(. $property:ident $value:tt)*;)*) => {
        $(
            #[doc = concat!("The kind `", $name, "`.")]
            pub const $constant: &str = $name;
        )*

        /// All kinds with a row of their own.
        pub const KINDS: &[EventKind] = &[$(
            EventKind::new($constant, Repetition::$repetition, Lane::$lane, Tone::$tone)
                $(.$property $value)*,
        )*];
    };
}

event_kinds! {
    ALARM_CLEARED            "alarm.cleared"               Always     Monitoring   Good;
    ALARM_RAISED             "alarm.raised"                Always     Monitoring   Bad
        .shows(Symptom::JourneysFailing);
    APISERVER_STARTED        "apiserver.started"           Always     ControlPlane Neutral;
    APISERVER_TIMEOUT        "apiserver.timeout"           HalfHourly ControlPlane Bad;
    APISERVER_TOO_MANY       "apiserver.too-many-requests" HalfHourly ControlPlane Neutral;
    CLIENT_ABANDONS_ENDPOINT "etcd-client.endpoint.abandoned" HalfHourly ControlPlane Bad .lasting();
    CLIENT_WITHOUT_ENDPOINTS "etcd-client.endpoints.exhausted" Always ControlPlane Bad .link().lasting();
    COMMAND_UNDONE           "command.undone"              Always     Faults       Neutral;
    DISK_WRITES_LOST         "disk.writes-lost"            Always     Faults       Neutral;
    ENDPOINTS_GIVEN_UP       "endpoints.given-up"          HalfHourly ControlPlane Bad .lasting();
    ENDPOINTS_UPDATE_FAILED  "endpoints.update-failed"     HalfHourly ControlPlane Bad
        .shows(Symptom::MeshStale).link();
    ETCD_GROWN               "etcd.grown"                  Always     Operators    Neutral;
    ETCD_OVERLOADED          "etcd.overloaded"             Series     Etcd         Bad .link();
    ETCD_LEADER              "etcd.leader"                 Always     Etcd         Neutral;
    ETCD_MEMBER_ADDED        "etcd.member.added"           Always     Etcd         Neutral;
    ETCD_READY               "etcd.ready"                  Always     Etcd         Good;
    ETCD_UPGRADED            "etcd.upgraded"               Always     Operators    Neutral;
    JOURNEY_FAILS            "journey.fails"               Always     Clients      Neutral;
    JOURNEY_WELL             "journey.well"                Always     Clients      Neutral;
    LEADER_ACQUIRED          "leader.acquired"             Always     ControlPlane Neutral;
    LEADER_LOST              "leader.lost"                 Always     ControlPlane Bad;
    MESH_CANARY_FAILED       "mesh.canary.failed"          Always     Mesh         Bad;
    MESH_FIRST_RESTARTED     "mesh.restart.first"          Always     Operators    Neutral;
    MESH_RESTARTED           "mesh.restarted"              Always     Operators    Neutral;
    NAMER_FAILED             "mesh.namer.failed"           Once       Mesh         Bad
        .shows(Symptom::DiscoveryFailing).link().lasting();
    NAMER_FROZEN             "mesh.namer.frozen"           Always     Mesh         Bad
        .shows(Symptom::MeshStale).lasting();
    NODE_EVICTED             "node.evicted"                Always     Nodes        Bad .lasting();
    NODE_LOST                "node.lost"                   Always     Nodes        Bad .shows(Symptom::NodesLost);
    NODE_READY               "node.ready"                  Always     Nodes        Good;
    POD_MOUNT_FAILED         "pod.mount-failed"            HalfHourly Nodes        Bad
        .shows(Symptom::PodsNotStarting).link();
    POD_STARTED              "pod.started"                 Always     Nodes        Good;
    PROCESS_CRASHED          "process.crashed"             Always     Other        Bad .lasting();
    QUOTA_LOST               "etcd-client.quota.lost"      Always     ControlPlane Bad .lasting();
    QUOTA_RECOVERED          "etcd-client.quota.recovered" Always     ControlPlane Good;
    RACE_DIRECTED            "etcd-client.race.directed"   Always     ControlPlane Action;
    RECONCILED               "reconciled"                  Always     StandIn      Good;
    SCENARIO_ENDED           "scenario.ended"              Always     Other        Neutral;
    SERVICE_DELETED          "service.deleted"             Always     Operators    Neutral;
    STANDIN_OFF              "standin.off"                 Always     StandIn      Good;
    STANDIN_ON               "standin.on"                  Always     StandIn      Bad;
    APISERVER_FAILED         "apiserver.failed"            Series     ControlPlane Bad .link();
    APISERVER_OVERLOADED     "apiserver.overloaded"        Series     ControlPlane Bad .link();
    API_REQUEST_FAILED       "api.request-failed"          Series     Clients      Bad .link();
    API_FORGOTTEN            "service.api-lost"            Series     Nodes        Bad .link();
    CALL_RETRIED             "service.retries"             Series     Mesh         Bad .link();
    BREAKER_OPEN             "service.breaker-open"        Series     Mesh         Bad;
    USERS_RETRIED            "users.retries"               Series     Clients      Bad;
    DNS_FAILED               "dns.failed"                  Series     Mesh         Bad .link();
    MACHINE_UPGRADED         "machine.upgraded"            Always     Operators    Neutral;
    NODE_ADDED               "node.added"                  Always     Nodes        Good;
    NODE_RECREATED           "node.recreated"              Always     Nodes        Bad .link();
    POD_OUT_OF_MEMORY        "pod.out-of-memory"           Series     Nodes        Bad .link();
    POD_OVERLOADED           "pod.overloaded"              Series     Nodes        Bad .link();
    POD_PENDING              "pod.pending"                 Series     Nodes        Bad .link();
    POD_REJECTED             "pod.rejected"                Series     ControlPlane Bad .link();
    POD_PREEMPTED            "pod.preempted"               Series     Nodes        Bad .link();
    WEBHOOK_FAILED           "apiserver.webhook-failing"   Series     ControlPlane Bad .link();
    POD_PULL_FAILED          "pod.pull-failed"             Series     Nodes        Bad .link();
    POD_UNHEALTHY            "pod.unhealthy"               Series     Nodes        Bad .link();
    POD_AUTOSCALED           "pod.autoscaled"              Always     Nodes        Neutral;
    PROGRAM_EXITED           "program.exited"              Series     Nodes        Bad .link();
    PROGRAM_WARNING          "program.warning"             Always     Other        Neutral;
    POLICY_ASSUMED           "network-policy.assumed"      Always     Other        Neutral;
    PROGRAM_WROTE            "program.wrote"               Series     Operators    Action;
    PODS_EJECTED             "service.ejects"              Series     Mesh         Bad;
    CERTIFICATE_NOT_RENEWED  "certificate.not-renewed"     Series     Mesh         Neutral;
    CERTIFICATE_MISSING      "certificate.missing"         Series     Mesh         Bad .link();
    CERTIFICATE_EXPIRED      "certificate.expired"         Series     Mesh         Bad .link();
    CERTIFICATE_RESTORED     "certificate.restored"        Series     Mesh         Good;
    ROUTES_STREAM_LOST       "routes.stream-lost"          Series     Mesh         Neutral;
    ROUTES_MISSING           "routes.missing"              Series     Mesh         Bad;
    ROUTES_FROZEN            "routes.frozen"               Series     Mesh         Bad .link();
    ROUTES_DROPPED           "routes.dropped"              Series     Mesh         Bad .link();
    ROUTES_RESTORED          "routes.restored"             Series     Mesh         Good;
    KUBELET_THROTTLED        "kubelet.throttled"           Series     Nodes        Bad .link();
    KUBELET_CAUGHT_UP        "kubelet.caught-up"           Series     Nodes        Good;
    DRAIN_BLOCKED            "drain.blocked"               Always     Operators    Neutral;
    OBJECT_REJECTED          "object.rejected"             Always     Operators    Bad;
    RULE_STOPPED             "rule.stopped"                Always     Operators    Neutral;
    RULE_ENDED               "rule.ended"                  Always     Operators    Good;
    STEP_NO_EFFECT           "step.no-effect"              Always     Operators    Neutral;
    STEP_DELETE_SERVICES     "step.delete-empty-services"  Always     Operators    Action .link();
    STEP_DEPLOY              "step.deploy"                 Always     Operators    Action .link();
    STEP_RESTART_APISERVERS  "step.restart-apiservers"     Always     Operators    Action .link();
    STEP_RESTART_MESH        "step.restart-mesh"           Always     Operators    Action .link();
    STEP_SCALE               "step.scale"                  Always     Operators    Action .link();
    STEP_ETCD_GROW           "step.etcd-grow"              Always     Operators    Action .link();
    STEP_ETCD_REPLACE        "step.etcd-replace"           Always     Operators    Action .link();
    STEP_ETCD_RESTART        "step.etcd-rolling-restart"   Always     Operators    Action .link();
    STEP_ETCD_UPGRADE        "step.etcd-upgrade"           Always     Operators    Action .link();
    STEP_REMOVE_MEMBERS      "step.remove-silent-members"  Always     Operators    Action .link();
    STEP_REPLACE_MEMBERS     "step.replace-silent-members" Always     Operators    Action .link();
}

/// The row of all other steps.
const STEP: EventKind = EventKind::new("step.", Repetition::Always, Lane::Operators, Tone::Action);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_one_row() {
        for (n, kind) in KINDS.iter().enumerate() {
            assert!(KINDS[..n].iter().all(|other| other.name != kind.name), "{}", kind.name);
        }
    }

    #[test]
    fn steps_are_on_the_timeline_and_unknown_kinds_are_not() {
        let lane = |name| EventKind::find(name).map(|kind| kind.lane);
        assert_eq!(lane("step.power-off"), Some(Lane::Operators));
        assert_eq!(lane("mesh.namer.ready"), None);
    }
}
