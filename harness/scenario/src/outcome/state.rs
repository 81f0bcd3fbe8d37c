//! The typed states that a run records, and their wording.
//!
//! A subject is a service, a machine, a resource or a rule, and never a generated pod name. So
//! [`State::key`] identifies the same state in two runs of a scenario.

use serde::{Deserialize, Serialize};

/// The characters of a detail that are kept.
const DETAIL_MAX: usize = 120;

/// Something that held for one subject during one period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// What held.
    pub kind: StateKind,
    /// What it held for.
    pub subject: String,
    /// The start, in seconds from the scenario's zero.
    pub start: f64,
    /// The end, or `None` if it lasted until the run ended. It equals `start` for a single event.
    pub end: Option<f64>,
    /// The number of pods, requests or events that it covers.
    pub count: u64,
    /// What the system reported, for readers only.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The steps and states that its records refer to. Empty if they name no cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    /// For an apiserver that lacks CPU, how long its work waited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_wait: Option<CpuWait>,
}

/// The wait for a free core in seconds, sampled once a second.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct CpuWait {
    /// The median wait.
    pub median: f64,
    /// The longest wait.
    pub max: f64,
}

/// A step or another state of the same run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reference {
    /// An index into the outcome's steps.
    Step(usize),
    /// An index into the outcome's states.
    State(usize),
}

/// The part that a kind of state plays in an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateClass {
    /// The direct effect of a step or a program, such as a power loss or a deleted pod.
    Change,
    /// Something does not work.
    Harm,
    /// The cluster reacts to a failure or replaces something.
    Recovery,
    /// Users' requests fail.
    Symptom,
}

/// Declares each kind with its class and its wording, in which `{}` is the subject.
macro_rules! state_kinds {
    ($($kind:ident $name:literal $class:ident $text:literal;)*) => {
        /// What a state says about its subject.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum StateKind {
            $(#[doc = concat!("`", $text, "`")] #[serde(rename = $name)] $kind,)*
            /// A kind that a later release has stored.
            #[serde(other, rename = "unknown")]
            Unknown,
        }

        impl StateKind {
            /// Returns the kind with a name.
            pub fn named(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$kind),)*
                    _ => None,
                }
            }

            fn row(self) -> (&'static str, StateClass, &'static str) {
                match self {
                    $(Self::$kind => ($name, StateClass::$class, $text),)*
                    Self::Unknown => ("unknown", StateClass::Harm, "{} is in an unknown state"),
                }
            }
        }
    };
}

state_kinds! {
    InForce             "in-force"             Change   "a {} step is in force";
    PoweredOff          "powered-off"          Change   "{} has no power";
    Paused              "paused"               Change   "{} is paused";
    Killed              "killed"               Change   "{} is killed";
    Stopped             "stopped"              Change   "{} is stopped";
    Cordoned            "cordoned"             Change   "{} is cordoned";
    PodsDeleted         "pods-deleted"         Change   "{} pods are deleted";
    ScaledToZero        "scaled-to-zero"       Change   "{} is deleted or scaled to zero";
    ProgramWrite        "program.wrote"        Change   "{} writes to the API";
    RuleTriggered       "rule-triggered"       Harm     "rule {} triggers";
    NoReadyPod          "no-pod"               Harm     "{} has no ready pod";
    CreationRejected    "pod.rejected"         Harm     "the apiserver rejects new {} pods";
    Unscheduled         "unscheduled"          Harm     "new {} pods wait for the scheduler";
    Unschedulable       "pod.pending"          Harm     "new {} pods do not fit on any node";
    Preempted           "pod.preempted"        Harm     "{} pods are preempted";
    PullFailing         "pod.pull-failed"      Harm     "{} pods cannot pull their image";
    PullBackOff         "pull-back-off"        Harm     "{} pods stay in ImagePullBackOff after the fault ends";
    MountFailing        "pod.mount-failed"     Harm     "new {} pods cannot mount their volumes";
    CannotStart         "waiting"              Harm     "{} containers cannot start";
    Starting            "starting"             Harm     "new {} pods are not ready yet";
    NotServing          "not-serving"          Harm     "{} pods get requests while still starting";
    NotReady            "not-ready"            Harm     "{} pods are not ready";
    Crashing            "crash"                Harm     "{} crashes";
    BackOff             "back-off"             Harm     "{} pods are in CrashLoopBackOff";
    ProbeKills          "pod.unhealthy"        Harm     "the kubelet kills {}";
    OutOfMemory         "pod.out-of-memory"    Harm     "{} pods are OOM-killed";
    Overloaded          "pod.overloaded"       Harm     "{} is overloaded";
    Retrying            "service.retries"      Harm     "{} retries its calls";
    UsersRetrying       "users.retries"        Harm     "users retry their requests for {}";
    BreakerOpen         "service.breaker-open" Harm     "a circuit breaker rejects calls to {}";
    PodsEjected         "service.ejects"       Harm     "callers eject {} pods as outliers";
    CertificateMissing  "certificate.missing"  Harm     "new {} pods get no certificate";
    CertificateExpired  "certificate.expired"  Harm     "the certificate of {} expires";
    PodsBypassed        "pods-bypassed"        Harm     "long-lived connections bypass ready {} pods";
    StaleConnections    "stale-connections"    Harm     "long-lived connections stay with former {} endpoints";
    ApiLost             "service.api-lost"     Harm     "{} stops serving";
    NoService           "no-service"           Harm     "{} has no Service";
    NoEndpoints         "no-endpoints"         Harm     "the {} Service has no endpoints";
    ClosedPort          "closed-port"          Harm     "calls to {} go to a closed port";
    PolicyDrops         "network-policy"       Harm     "a NetworkPolicy drops the packets to {}";
    StaleEndpoints      "stale-endpoints"      Harm     "the {} Endpoints still list deleted pods";
    StaleRoutes         "stale-routes"         Harm     "requests still go to {} pods that have stopped";
    NullEndpoints       "null"                 Harm     "the {} Endpoints are null";
    ProxyWithoutRoutes  "mesh.namer.failed"    Harm     "new {} proxies have no routes";
    ProxyFrozen         "mesh.namer.frozen"    Harm     "{} proxies stop updating their routes";
    RoutesFrozen        "routes.frozen"        Harm     "{} stops receiving route updates";
    RoutesDropped       "routes.dropped"       Harm     "{} drops its routes";
    RoutesMissing       "routes.missing"       Harm     "{} waits for its first routes";
    KubeletThrottled    "kubelet.throttled"    Harm     "the kubelet on {} is at its API rate limit";
    NodeRecreated       "node.recreated"       Harm     "the cloud recreates {}";
    NoQuorum            "no-quorum"            Harm     "{} has no quorum";
    EtcdOverloaded      "etcd.overloaded"      Harm     "{} is overloaded, and its heartbeats are late";
    NoApiserver         "no-apiserver"         Harm     "no {} is running";
    ApiUnreachable      "api-unreachable"      Harm     "the API load balancer cannot reach any {}";
    NoWrites            "no-writes"            Harm     "no {} write reaches etcd";
    ApiserverOverloaded "apiserver.overloaded" Harm     "the apiserver on {} is overloaded";
    WebhookFailing      "apiserver.webhook-failing" Harm     "calls to webhook {} fail";
    StreamLimit         "stream-limit"         Change   "this {} version exposes a gRPC bug";
    ClientHung          "etcd-client.quota.lost" Harm     "an apiserver's etcd client for {} hangs";
    ClientGaveUp        "etcd-client.endpoints.exhausted" Harm     "the etcd client for {} runs out of endpoints to try";
    DeadConnection      "dead-connection"      Harm     "clients without keepalive stay on their dead connections to {}";
    TcpTimeout          "tcp-timeout"          Recovery "TCP gives up on the connections to {}, and the clients reconnect";
    NodeAdded           "node.added"           Recovery "the autoscaler adds {}";
    LeaderElected       "leader-elected"       Recovery "{} gets a new leader";
    NodeLost            "node.lost"            Recovery "{} is marked lost";
    Evicted             "evicted"              Recovery "{} pods are evicted";
    EndpointsRemoved    "endpoints-removed"    Recovery "{} pods are removed from their Service";
    Replaced            "replaced"             Recovery "new {} pods become ready";
    Restarted           "restarted"            Recovery "{} containers restart";
    Autoscaled          "pod.autoscaled"       Recovery "the autoscaler scales {}";
    StartTimedOut       "start-timed-out"      Symptom  "{} takes too long";
    RequestsLate        "requests-late"        Symptom  "requests to {} are too slow";
    RequestsTimedOut    "requests-timed-out"   Symptom  "requests to {} time out";
    RequestsRefused     "requests-refused"     Symptom  "requests to {} are refused";
    RequestsUnrouted    "requests-unrouted"    Symptom  "requests find no route to {}";
    RequestsUnresolved  "requests-unresolved"  Symptom  "DNS lookups from {} fail";
    RequestsFailed      "requests-failed"      Symptom  "requests to {} get errors";
}

impl StateKind {
    /// Returns its name in JSON.
    pub fn name(self) -> &'static str {
        self.row().0
    }

    /// Returns the part that it plays.
    pub fn class(self) -> StateClass {
        self.row().1
    }

    /// Returns a clause in the present tense: `web has no ready pod`.
    pub fn describe(self, subject: &str) -> String {
        self.row().2.replace("{}", subject)
    }
}

impl State {
    /// Returns a state with a count of one, no detail and no references.
    pub fn new(kind: StateKind, subject: &str, start: f64, end: Option<f64>) -> Self {
        let (subject, detail) = (subject.to_owned(), String::new());
        State {
            kind,
            subject,
            start,
            end,
            count: 1,
            detail,
            references: Vec::new(),
            cpu_wait: None,
        }
    }

    /// Returns its identity across runs. One run can have several periods with the same key.
    pub fn key(&self) -> (StateKind, &str) {
        (self.kind, &self.subject)
    }

    /// Returns whether it held at any time from `from` to `to`.
    pub fn overlaps(&self, from: f64, to: f64) -> bool {
        self.start <= to && self.end.is_none_or(|end| end >= from)
    }

    /// Returns for how many seconds it held from `from` to `to`.
    pub fn seconds_within(&self, from: f64, to: f64) -> f64 {
        (self.end.unwrap_or(to).min(to) - self.start.max(from)).max(0.0)
    }

    /// Summarizes the sampled waits for a free core.
    pub fn set_cpu_wait(&mut self, mut samples: Vec<f64>) {
        samples.sort_by(f64::total_cmp);
        self.cpu_wait =
            samples.last().map(|max| CpuWait { median: samples[samples.len() / 2], max: *max });
    }

    /// Sets the detail to the beginning of a message.
    pub fn set_detail(&mut self, message: &str) {
        let line = message.lines().next().unwrap_or_default().trim_end_matches('.');
        self.detail = match line.char_indices().nth(DETAIL_MAX) {
            Some((end, _)) => format!("{}…", &line[..end]),
            None => line.to_owned(),
        };
    }

    /// Returns a clause with the detail in parentheses.
    pub fn describe(&self) -> String {
        self.describe_with(&[])
    }

    /// As [`State::describe`], for a state that other subjects are in too.
    pub fn describe_with(&self, others: &[&str]) -> String {
        let also = match others {
            [] => String::new(),
            [other] => format!("also {other}"),
            _ => format!("also {} others", others.len()),
        };
        let text = self.kind.describe(&self.subject);
        match (&*self.detail, &*also) {
            ("", "") => text,
            (remark, "") | ("", remark) => format!("{text} ({remark})"),
            (detail, also) => format!("{text} ({detail}; {also})"),
        }
    }

    /// Returns a clause for its end, if that is worth telling.
    pub fn describe_end(&self) -> Option<String> {
        let text = match self.kind {
            StateKind::InForce if self.subject == "surge" => "the surge ends",
            StateKind::InForce => "the {} fault ends",
            StateKind::NoReadyPod => "{} has a ready pod",
            StateKind::NotServing => "{} has finished starting",
            StateKind::NoEndpoints => "the {} Service has endpoints again",
            StateKind::StaleEndpoints => "the {} Endpoints are updated",
            StateKind::StaleRoutes => "the last request to a stopped {} pod fails",
            StateKind::PolicyDrops => "the last dropped request to {} times out",
            StateKind::ProxyWithoutRoutes => "{} has routes again",
            StateKind::BreakerOpen => "the circuit breaker stops rejecting calls to {}",
            StateKind::PodsEjected => "callers stop ejecting {} pods",
            StateKind::CertificateMissing | StateKind::CertificateExpired => {
                "all running {} pods have a valid certificate"
            }
            StateKind::Overloaded | StateKind::EtcdOverloaded => "{} is no longer overloaded",
            StateKind::ApiserverOverloaded => "the apiserver on {} is no longer overloaded",
            StateKind::RoutesFrozen => "{} stops using stale routes",
            StateKind::RoutesDropped | StateKind::RoutesMissing => {
                "all running {} pods have routes again"
            }
            StateKind::NoQuorum => "{} has a quorum again",
            StateKind::NoApiserver => "an {} is running again",
            StateKind::NoWrites => "{} writes reach etcd again",
            StateKind::NodeLost => "{} is no longer marked lost",
            _ => return None,
        };
        Some(text.replace("{}", &self.subject))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_survives_json_and_a_later_kind_still_opens() {
        let mut state = State::new(StateKind::NoReadyPod, "web", 1.0, None);
        state.references = vec![Reference::Step(1), Reference::State(2)];
        let text = serde_json::to_string(&state).expect("JSON");
        let read = |text: &str| serde_json::from_str::<State>(text).expect("a state");
        assert_eq!(read(&text), state);
        assert_eq!(read(&text.replace("no-pod", "later")).kind, StateKind::Unknown);
    }

    #[test]
    fn detail_is_one_short_line() {
        let mut state = State::new(StateKind::Crashing, "web", 1.0, None);
        state.set_detail("a panic.\nits trace");
        assert_eq!(state.describe_with(&["db"]), "web crashes (a panic; also db)");
        state.set_detail(&"é".repeat(500));
        assert_eq!(state.detail.chars().count(), DETAIL_MAX + 1);
    }
}
