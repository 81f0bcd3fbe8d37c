//! Long-lived connections, circuit breakers, outlier ejection and users' retries, in whole runs.

use harness_scenario::Outcome;
use harness_scenario::outcome::{Reference, Severity, State, StateKind};

use super::program::anatomy;
use super::shop::prints;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples");
const PINNED: &str = "name = 'web', connection = 'pinned'";

/// An example with further keys and steps.
pub struct Variant {
    directory: tempfile::TempDir,
}

impl Variant {
    /// Each step is a time in seconds, and an action with its arguments.
    pub fn of(example: &str, keys: &str, steps: &[(u32, &str)]) -> Self {
        let mut text = format!("include = '{EXAMPLES}/{example}.toml'\n{keys}\n");
        for (at, action) in steps {
            text += &format!(
                "[[step]]\nact = 'incident'\nat = '+{at}s'\nactor = 'a'\naction = {action}\n"
            );
        }
        let variant = Variant { directory: tempfile::tempdir().expect("a directory") };
        std::fs::write(variant.path("case.toml"), text).expect("a file");
        variant
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).to_string_lossy().into_owned()
    }

    fn run(&self, options: &[&str]) -> Outcome {
        let json = self.path("outcome.json");
        prints(
            &[&["run", &self.path("case.toml"), "--quiet", "--json", &json], options].concat(),
            &[],
        );
        serde_json::from_slice(&std::fs::read(json).expect("a file")).expect("an outcome")
    }

    /// Returns the warnings and errors of `anatomy check`, with a single space between words.
    pub fn diagnostics(&self) -> String {
        let output = anatomy(&["check", &self.path("case.toml")]);
        Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ")
    }
}

pub fn shop(seconds: u32, keys: &str, steps: &[(u32, &str)]) -> Outcome {
    let keys = format!("act = [{{ name = 'incident', ends = '+{seconds}s' }}]\n{keys}");
    Variant::of("shop", &keys, steps).run(&[])
}

pub fn state(outcome: &Outcome, kind: StateKind) -> Option<&State> {
    outcome.states.iter().flatten().find(|it| it.kind == kind)
}

pub fn tells(outcome: &Outcome, kind: StateKind) -> bool {
    let chains = outcome.accounts.iter().flat_map(|it| &it.chains);
    chains.flat_map(|it| &it.links).any(|it| it.kind == kind.name())
}

/// Returns when the last failed request ended, or 0.
pub fn last_failure(outcome: &Outcome) -> f64 {
    let states = outcome.states.iter().flatten();
    let failures = states.filter(|it| it.kind.class() == StateKind::RequestsFailed.class());
    failures.filter_map(|it| it.end).fold(0.0, f64::max)
}

#[test]
#[ignore = "slow"]
fn connections_miss_a_scale_out_unless_they_have_a_maximum_age() {
    let jamf = Variant::of("jamf-2023", "", &[]);
    assert!(tells(&jamf.run(&[]), StateKind::PodsBypassed));
    assert_eq!(jamf.run(&["--set", "max-age=30s"]).severity, Severity::Ok);
}

#[test]
#[ignore = "slow"]
fn slow_database_fails_an_unrelated_journey_through_a_shared_breaker() {
    let doordash = Variant::of("doordash-2022", "", &[]);
    let outcome = doordash.run(&[]);
    assert!(tells(&outcome, StateKind::BreakerOpen));
    assert!(outcome.outages()[0].journeys.iter().any(|it| it.name == "visits"));
    assert_eq!(doordash.run(&["--set", "breaker=100"]).severity, Severity::Ok);
}

#[test]
#[ignore = "slow"]
fn retrying_users_keep_restarted_pods_out_of_memory() {
    let spotify = Variant::of("spotify-2025", "", &[]);
    let outcome = spotify.run(&[]);
    assert!(tells(&outcome, StateKind::OutOfMemory));
    assert!(outcome.outages().iter().any(|it| it.has_ended && it.end > 130));
    for fix in ["retries=0", "max-requests=5"] {
        assert!(spotify.run(&["--set", fix]).outages().iter().all(|it| it.end < 90), "{fix}");
    }
}

#[test]
#[ignore = "slow"]
fn pinned_connection_stays_with_a_dead_node_until_tcp_gives_up() {
    let steps =
        [(0, "'scale'\nservice = 'web'\nreplicas = 12"), (20, "'power-off'\non = 'node-1'")];
    let keys = |age: &str| format!("service = [{{ {PINNED}, connection-age = '{age}' }}]");
    let stuck = shop(1100, &keys("none"), &steps);
    assert!((900.0..1020.0).contains(&last_failure(&stuck)), "{}", last_failure(&stuck));
    assert!(tells(&stuck, StateKind::StaleConnections));
    assert!(last_failure(&shop(140, &keys("10s"), &steps)) < 110.0);
}

#[test]
fn pinned_connection_leaves_a_busy_pod_that_terminates() {
    let keys = format!("service = [{{ {PINNED} }}, {{ name = 'api', delay = '2500ms' }}]");
    let steps = [
        (0, "'surge'\njourney = 'visits'\nrate = 6\nduration = '15s'"),
        (5, "'deploy'\nservice = 'api'\nversion = '2'"),
    ];
    let outcome = shop(20, &keys, &steps);
    assert_eq!(outcome.severity, Severity::Ok);
    let stale = state(&outcome, StateKind::StaleConnections);
    assert!(stale.is_none_or(|it| it.count < 3), "{stale:?}");
}

#[test]
fn open_connection_needs_no_dns_or_service_but_obeys_a_policy() {
    let keys =
        format!("service = [{{ {PINNED} }}, {{ name = 'dns', role = 'dns', replicas = 1 }}]");
    let deny = "'apply'\nmanifest = '''\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\n\
                metadata: {name: deny}\nspec: {podSelector: {matchLabels: {app: api}}}\n'''";
    let no_dns = (0, "'scale'\nservice = 'dns'\nreplicas = 0");
    let outcome = shop(20, &keys, &[no_dns, (1, "'delete'\nobject = 'service/api'")]);
    assert_eq!(outcome.severity, Severity::Ok);
    let denied = shop(20, &keys, &[(0, deny)]);
    assert!(tells(&denied, StateKind::PolicyDrops));
    assert_eq!(state(&denied, StateKind::PodsBypassed), None);
}

#[test]
fn open_breaker_outlasts_the_fault_that_it_refers_to() {
    let keys =
        "service = [{ name = 'web', timeout = '1s', breaker-failures = 2, breaker-time = '30s' }]";
    let outcome = shop(60, keys, &[(0, "'pause'\non = 'service api'\nduration = '10s'")]);
    assert!((28.0..42.0).contains(&last_failure(&outcome)), "{}", last_failure(&outcome));
    let causes = &state(&outcome, StateKind::BreakerOpen).expect("a state").references;
    let mut states = outcome.states.iter().flatten();
    let pause = states.position(|it| it.kind == StateKind::Paused).expect("a pause");
    assert_eq!(causes, &[Reference::State(pause)]);
}

fn failed_requests(outcome: &Outcome) -> u64 {
    outcome.failures.iter().flat_map(|it| &it.buckets).map(|(_, count)| count).sum()
}

#[test]
fn ejection_avoids_a_hung_pod_until_its_time_is_over() {
    const EJECTS: &str = "eject-failures = 2, eject-share = '50%'";
    let run = |keys: &str| {
        let keys = format!("service = [{{ name = 'web', {keys} }}]");
        let steps = [
            (0, "'surge'\njourney = 'visits'\nrate = 8\nduration = '30s'"),
            (0, "'pause'\non = 'service api on node-1'\nduration = '30s'"),
        ];
        shop(30, &keys, &steps)
    };
    let (plain, ejecting) = (run("timeout = '1s'"), run(&format!("{EJECTS}, timeout = '1s'")));
    let default_share = run("eject-failures = 2, timeout = '1s'");
    assert!(state(&default_share, StateKind::PodsEjected).is_none());
    // The user leaves after three seconds.
    assert!(state(&run(&format!("{EJECTS}, timeout = '10s'")), StateKind::PodsEjected).is_some());
    assert!(4 * failed_requests(&ejecting) < failed_requests(&plain));
    assert!(last_failure(&ejecting) < 12.0, "{}", last_failure(&ejecting));
    assert_eq!(state(&ejecting, StateKind::PodsEjected).expect("a state").subject, "api");
    assert!(!tells(&ejecting, StateKind::PodsEjected), "the ejections did no harm");
    assert!(last_failure(&run(&format!("{EJECTS}, timeout = '1s', eject-time = '1s'"))) > 20.0);
}

#[test]
fn users_retry_a_hung_pod_only_with_a_timeout_and_within_their_patience() {
    let run = |users: &str| {
        let pause = "'pause'\non = 'service api on node-1'\nduration = '20s'";
        shop(25, &format!("users = {{ retries = 10, {users} }}"), &[(0, pause)])
    };
    let patient = run("timeout = 'none'");
    assert_ne!(patient.severity, Severity::Ok);
    assert_eq!(state(&patient, StateKind::UsersRetrying), None);
    let retrying = run("timeout = '200ms'");
    assert_eq!(retrying.severity, Severity::Ok);
    assert_eq!(state(&retrying, StateKind::UsersRetrying).expect("a state").subject, "visits");
    assert_ne!(run("timeout = '200ms', retry-backoff = '1m'").severity, Severity::Ok);
}

#[test]
fn caller_keys_that_cannot_act_are_reported() {
    for (keys, expected) in [
        ("service = [{ name = 'web', connection-age = '1s' }]", "web has no `connection`"),
        ("service = [{ name = 'web', breaker-time = '1s' }]", "web has no `breaker-failures`"),
        ("service = [{ name = 'api', breaker-requests = 1 }]", "api calls no other service"),
        ("service = [{ name = 'web', connection = 'grpc' }]", "per-call, pinned, round-robin"),
        ("service = [{ name = 'web', eject-share = '50%' }]", "web has no `eject-failures`"),
        ("users.retry-backoff = '1s'", "no effect without `retries`"),
        ("users.timeout = '3s'", "after `patience`"),
        ("users.retries = 11", "from 0 to 10"),
        (
            "remove = 'manifests'\nservice = [{ name = 'web', connection = 'pinned' }, { name = 'api', replicas = 1 }]",
            "the built-in mesh balances every call",
        ),
    ] {
        let found = Variant::of("shop", keys, &[]).diagnostics();
        assert!(found.contains(expected), "{keys}: {found}");
    }
}
