//! The optional keys of a service.

use std::time::Duration;

use super::keys::{
    DAY, HOUR, MILLISECOND, MINUTE, Parsed, SECOND, ZERO, condition, count, cpu, name, names,
    one_of, optional, schema, share, size, size_within, switch, time,
};

/// The program in the pods of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It serves journeys.
    App,
    /// The same, by default with a pod on every worker.
    Agent,
    /// It resolves the names of the other services.
    Dns,
    /// It answers admission reviews.
    Webhook,
}

const ROLES: [(&str, Role); 4] =
    [("app", Role::App), ("agent", Role::Agent), ("dns", Role::Dns), ("webhook", Role::Webhook)];

/// A request that pods send to the apiservers again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiRequest {
    /// Lists all pods.
    List,
    /// Lists all pods and watches them, as an informer does.
    Watch,
    /// Creates a ConfigMap.
    Create,
    /// Rewrites a ConfigMap.
    Update,
}

const API_REQUESTS: [(&str, ApiRequest); 4] = [
    ("list", ApiRequest::List),
    ("watch", ApiRequest::Watch),
    ("create", ApiRequest::Create),
    ("update", ApiRequest::Update),
];

/// How a pod's calls are spread over the pods of the service that it calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connection {
    /// Each call goes to a random ready pod.
    PerCall,
    /// All calls share a long-lived connection to one pod.
    Pinned,
    /// Calls take turns on long-lived connections to the pods that a headless Service had when they were opened.
    RoundRobin,
}

const CONNECTIONS: [(&str, Connection); 3] = [
    ("per-call", Connection::PerCall),
    ("pinned", Connection::Pinned),
    ("round-robin", Connection::RoundRobin),
];

schema! {
    /// What the pods of a service need, and how they behave. CPU is in thousandths of a core, memory in bytes.
    Profile {
        /// What the pods run.
        "role" role: Role = "app", one_of(&ROLES);
        /// With `false`, the service exists only after a `deploy` step, which takes `replicas` from this table.
        "deployed" is_deployed: bool = "true", switch;
        /// The pod's CPU request. Defaults to its limit. Needs `[nodes]`.
        "cpu-request" cpu_request: Option<u64>, optional(cpu);
        /// The CPU usage at which a pod is throttled.
        "cpu-limit" cpu_limit: Option<u64> = "none", optional(cpu);
        /// The pod's memory request. Defaults to its limit. Needs `[nodes]`.
        "memory-request" memory_request: Option<u64>, optional(size);
        /// The memory usage above which the container is OOM-killed.
        "memory-limit" memory_limit: Option<u64> = "none", optional(size_within(1 << 20, 4 << 40));
        /// The pods' PriorityClass value. Needs `[nodes]`.
        "priority" priority: Option<u32> = "none", optional(count(0, 1_000_000_000));
        /// How long a new container takes to start serving. A manifest's container without a probe
        /// becomes ready before that.
        "start-time" start_time: Duration = "0s", time(ZERO, HOUR);
        /// CPU time per request.
        "cpu-per-request" cpu_per_request: Duration = "1ms", time(ZERO, MINUTE);
        /// Latency per request that uses no CPU, like a database call.
        "delay" delay: Duration = "0s", time(ZERO, HOUR);
        /// The percentage of requests that fail.
        "errors" errors: f64 = "0%", share;
        /// An idle pod's memory usage.
        "memory" memory: u64 = "0", size;
        /// Memory per in-flight request.
        "memory-per-request" memory_per_request: u64 = "0", size;
        /// Memory leaked per request.
        "leak-per-request" leak_per_request: u64 = "0", size;
        /// Maximum in-flight requests per pod. Excess requests get status 503.
        "max-requests" max_requests: u32 = "10000", count(1, 10_000);
        /// Whether a pod cancels a request when its caller gives up, freeing the CPU.
        "cancels" cancels: bool = "false", switch;
        /// Services called in order for each request, before the next service in the journey's
        /// `path`.
        "calls" calls: Vec<String>, names;
        /// Services called after `calls`. Their failures are ignored.
        "optional-calls" optional_calls: Vec<String>, names;
        /// Services called during the readiness probe.
        "readiness-calls" readiness_calls: Vec<String>, names;
        /// Services called during the liveness and startup probes.
        "liveness-calls" liveness_calls: Vec<String>, names;
        /// Services called once, when a container starts. It exits if one fails.
        "start-calls" start_calls: Vec<String>, names;
        /// Whether a container exits if it cannot reach the Kubernetes API when it starts.
        "start-needs-api" start_needs_api: bool = "false", switch;
        /// A resource, such as `ingresses`, whose objects in all namespaces a container reads when it starts.
        "start-parses" start_parses: Option<String>, optional(resource);
        /// A CEL condition on each of those objects, as `it`. The container exits if one does not meet it.
        "start-accepts" start_accepts: Option<String>, condition;
        /// Whether the service records each request in the bank's database. By default, only `ledger` and
        /// `prepaid-ledger` do.
        "books" books: Option<bool>, |text| switch(text).map(Some);
        /// The timeout per attempt, including the DNS lookup.
        "timeout" timeout: Duration = "10s", time(MILLISECOND, HOUR);
        /// The number of retries after any failure.
        "retries" retries: u32 = "0", count(0, 10);
        /// The maximum random delay before the first retry. Doubles with each retry.
        "retry-backoff" retry_backoff: Duration = "0s", time(ZERO, MINUTE);
        /// The percentage of calls that a pod may retry.
        "retry-budget" retry_budget: Option<f64> = "none", optional(share);
        /// Maximum in-flight calls from a pod to one service. Further calls fail at once.
        "breaker-requests" breaker_requests: Option<u32> = "none", optional(count(1, 10_000));
        /// The number of consecutive failures after which a pod stops calling a service.
        "breaker-failures" breaker_failures: Option<u32> = "none", optional(count(1, 10_000));
        /// How long it stops. One trial call then closes or reopens the breaker.
        "breaker-time" breaker_time: Duration = "1m", time(MILLISECOND, HOUR);
        /// The number of consecutive failures after which a pod ejects the one pod that it called.
        "eject-failures" eject_failures: Option<u32> = "none", optional(count(1, 10_000));
        /// How long the first ejection lasts. Each further one adds as much, up to 5 minutes.
        "eject-time" eject_time: Duration = "30s", time(SECOND, HOUR);
        /// The share of a service's pods that can be ejected together. At 10 %, that needs ten pods.
        "eject-share" eject_share: f64 = "10%", share;
        /// With less than this share of the pods left, calls go to the ejected ones too.
        "eject-panic" eject_panic: f64 = "50%", share;
        /// Whether each call picks a pod, or stays on long-lived connections as in gRPC.
        "connection" connection: Connection = "per-call", one_of(&CONNECTIONS);
        /// The age at which the caller replaces a long-lived connection, with 10% jitter.
        "connection-age" connection_age: Option<Duration> = "none", optional(time(SECOND, DAY));
        /// Whether a pod keeps up to two idle connections. Reusing one skips the DNS lookup.
        "keepalive" has_keepalive: bool = "false", switch;
        /// DNS queries per lookup; `ndots` causes several in a real cluster. With 0, the service
        /// needs no DNS.
        "dns-lookups" dns_lookups: u32 = "1", count(0, 100);
        /// How long a pod caches a DNS response.
        "dns-cache" dns_cache: Option<Duration> = "none", optional(time(ZERO, DAY));
        /// Whether a pod uses an expired DNS response while refreshing it.
        "dns-stale" uses_stale_dns: bool = "false", switch;
        /// The timeout for each of a lookup's two attempts.
        "dns-timeout" dns_timeout: Duration = "5s", time(MILLISECOND, 30 * SECOND);
        /// The API request that each pod sends: `list` or `watch` all pods, or `create` or `update`
        /// a ConfigMap.
        "api-request" api_request: Option<ApiRequest> = "none", optional(one_of(&API_REQUESTS));
        /// How many API requests a pod sends at once.
        "api-count" api_count: u32 = "1", count(1, 100);
        /// The interval between a pod's API requests.
        "api-interval" api_interval: Duration = "10s", time(SECOND, DAY);
        /// The ConfigMap's size.
        "api-size" api_size: u64 = "1Ki", size_within(0, 512 << 10);
        /// How long a pod keeps serving without a response from the apiservers. Default: forever.
        "api-grace" api_grace: Option<Duration> = "none", optional(time(10 * SECOND, DAY));
        /// The service that issues and renews each pod's certificate.
        "certificate-from" certificate_from: Option<String> = "none", optional(name);
        /// How long a certificate is valid; `24h` with `certificate-from`. Without that key, a pod
        /// loads one when it starts, and never renews it.
        "certificate-lifetime" certificate_lifetime: Option<Duration> = "none", optional(time(MINUTE, 10 * DAY));
        /// The service that streams routes to each pod. With `none`, a pod uses its worker's routes.
        "routes-from" routes_from: Option<String> = "none", optional(name);
        /// The destination services that use these routes. Default: all.
        "routes-to" routes_to: Vec<String>, names;
        /// How long a pod keeps its routes after the stream closes or falls silent. With `none`, they stay frozen.
        "routes-grace" routes_grace: Option<Duration> = "none", optional(time(ZERO, DAY));
        /// How long a pod waits on a silent stream before it reconnects. With `none`, it waits forever.
        "routes-keepalive" routes_keepalive: Option<Duration> = "none", optional(time(3 * SECOND, DAY));
        /// Whether a pod reconnects when its source pod is no longer a ready endpoint.
        "routes-failover" routes_failover: bool = "false", switch;
    }
}

fn resource(text: &str) -> Parsed<String> {
    Ok(text.to_owned())
}

impl Profile {
    /// Returns whether a container can fail to start although a running one works.
    pub fn has_start_needs(&self) -> bool {
        !self.start_calls.is_empty() || self.start_needs_api || self.start_parses.is_some()
    }

    /// Whether the service `name` books each request. Without the key, the two ledgers of the bank do.
    pub fn books_as(&self, name: &str) -> bool {
        self.books.unwrap_or(["ledger", "prepaid-ledger"].contains(&name))
    }

    /// Returns the lifetime of a pod's certificate, if it has one. The default is that of Linkerd.
    pub fn certificate(&self) -> Option<Duration> {
        self.certificate_lifetime.or(self.certificate_from.as_ref().map(|_| DAY))
    }

    /// Returns the CPU and the memory that a pod reserves. As in Kubernetes, a limit is the default.
    pub fn requests(&self) -> [u64; 2] {
        [self.cpu_request.or(self.cpu_limit), self.memory_request.or(self.memory_limit)]
            .map(Option::unwrap_or_default)
    }

    /// Returns the key of a request that is above its limit. Kubernetes refuses such a pod.
    pub fn excessive_request(&self) -> Option<&'static str> {
        let limits = [("cpu-request", self.cpu_limit), ("memory-request", self.memory_limit)];
        let mut all = limits.into_iter().zip(self.requests());
        all.find(|((_, limit), request)| limit.is_some_and(|limit| *request > limit))
            .map(|it| it.0.0)
    }
}
