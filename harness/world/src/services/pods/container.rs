//! A container: its start, the cost of its requests, and its end for lack of memory.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use harness_env::tasks::Executor;
use harness_env::{Env, Listener, Lock, Rng, Tasks};
use harness_scenario::outcome::StateKind;
use harness_scenario::outcome::event_kind::{
    API_FORGOTTEN, BREAKER_OPEN, POD_OUT_OF_MEMORY, POD_OVERLOADED, PODS_EJECTED,
};
use harness_scenario::platform::Profile;
use hyper::rt::Executor as _;
use mini_apiserver::rest_client::throttle::Throttle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use super::certificates::{self, Certificate};
use super::memory::{Account, NodeMemory};
use super::modelled::Sidecars;
use super::outliers::{Outliers, Selection};
use crate::base::http::{Answer, IncomingRequest, serve_with_backlog};
use crate::base::retry::wait;
use crate::base::wording::info_with_detail;
use crate::record::telemetry::{self, Load, PodRecord, Visit};
use crate::services::network::called_ports::CalledPorts;
use crate::services::network::routes::{Routes, ServicePort, Unrouted};
use crate::services::network::streams::Subscription;

/// `cpu.cfs_period_us`: a container can use the quota of one period at once.
const QUOTA_PERIOD: Duration = Duration::from_millis(100);
/// A longer wait for the CPU is on the timeline.
const NOTABLE_WAIT: Duration = Duration::from_secs(1);

/// A pod that cancels does the work of a request in so many parts, and loses at most one of them.
const SLICES: u32 = 20;
/// The error of a container that is killed for its memory.
pub const OUT_OF_MEMORY: &str = "OOMKilled";

/// Why a pod does not serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkError {
    /// The pod did not accept the request, for this reason.
    Refused(&'static str),
    /// The `errors` setting failed the request.
    Internal,
}

impl WorkError {
    pub fn describe(self) -> &'static str {
        match self {
            WorkError::Refused(why) => why,
            WorkError::Internal => "an internal error",
        }
    }
}

/// What a container is started with.
#[derive(Clone, Default)]
pub struct Spec {
    pub service: String,
    pub profile: Profile,
    pub image: String,
    /// The service that resolves names, if there is one.
    pub dns: Option<String>,
    /// The cores and the memory of its node.
    pub cores: usize,
    pub memory: NodeMemory,
    /// The table of its node, if the cluster has no mesh.
    pub routes: Option<Routes>,
    pub sidecars: Sidecars,
    /// The address of its pod, if its process has another.
    pub pod_ip: Option<IpAddr>,
    pub called_ports: CalledPorts,
    /// What it checks before it serves.
    pub needs: Option<Arc<super::start::Needs>>,
}

/// A running container.
pub struct Container {
    pub env: Env,
    pub service: String,
    pub profile: Profile,
    pub dns: Option<String>,
    pub routes: Option<Routes>,
    /// Its own routes, if it has `routes-from`.
    pub subscription: Option<Arc<Subscription>>,
    pub certificate: Option<Certificate>,
    pub sidecars: Sidecars,
    pub pod_ip: IpAddr,
    pub called_ports: CalledPorts,
    /// Chooses among the pods of a service.
    choices: Lock<Rng>,
    cpu_time: Lock<Duration>,
    /// When an apiserver last answered.
    pub api_answer: Lock<Option<Instant>>,
    /// Whether it has received `SIGTERM`.
    pub is_stopping: watch::Sender<bool>,
    executor: Executor,
    memory: Arc<Account>,
    places: Arc<Semaphore>,
    /// Requests wait here and not at the cores of the node, so that their queue ends with the container.
    threads: Semaphore,
    /// The number of requests that wait for a thread.
    queue: AtomicU32,
    /// The instant until which its CPU quota is spent.
    quota_spent: Lock<Instant>,
    errors: Lock<Rng>,
    throttle: Throttle,
    /// Its number in the record of the run.
    number: AtomicU32,
}

/// A request that holds its memory.
pub struct OpenRequest {
    memory: Arc<Account>,
    bytes: u64,
    _place: OwnedSemaphorePermit,
    pub visit: Visit,
}

/// A place in the queue of a container, until it is dropped.
struct Queued<'c>(&'c AtomicU32);

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.memory.free(self.bytes);
    }
}

/// Runs a program in a container.
///
/// # Errors
/// That of the program, or it is killed for its memory.
pub async fn run<F>(
    env: Env,
    spec: Spec,
    program: impl FnOnce(Arc<Container>) -> F,
) -> Result<(), String>
where
    F: Future<Output = Result<(), String>>,
{
    let tasks = env.tasks();
    let Spec {
        service,
        profile,
        image,
        dns,
        cores,
        memory,
        routes,
        sidecars,
        pod_ip,
        called_ports,
        needs,
    } = spec;
    let threads = profile.cpu_limit.map_or(cores, |limit| limit.div_ceil(1000) as usize);
    let container = Arc::new(Container {
        api_answer: Lock::default(),
        is_stopping: watch::Sender::new(false),
        executor: tasks.executor(),
        memory: memory.open(&profile),
        places: Arc::new(Semaphore::new(profile.max_requests as usize)),
        threads: Semaphore::new(threads.max(1)),
        queue: AtomicU32::new(0),
        quota_spent: Lock::new(Instant::now()),
        errors: Lock::new(env.rng("errors")),
        throttle: Throttle::default(),
        number: AtomicU32::new(0),
        choices: Lock::new(env.rng("routes")),
        cpu_time: Lock::default(),
        routes,
        certificate: Certificate::of(&profile),
        subscription: profile.route_stream().map(Subscription::new),
        sidecars,
        called_ports,
        pod_ip: pod_ip.unwrap_or(env.ip()),
        env,
        service,
        profile,
        dns,
    });
    let Container { env, service, profile, .. } = &*container;
    let record =
        PodRecord::start(Arc::<Container>::downgrade(&container), env, service, image, profile);
    container.number.store(record.0.unwrap_or_default() as u32, Ordering::Relaxed);
    record.set_address(container.routes.as_ref().map(|_| container.pod_ip));
    let running = async {
        if container.certificate.is_some() {
            container.spawn(certificates::keep(container.clone()));
        }
        wait(container.profile.start_time).await;
        if let (Some(subscription), Some(routes)) = (&container.subscription, &container.routes) {
            let service = Some(container.service.clone());
            container.spawn(subscription.clone().follow(env.clone(), routes.clone(), service));
        }
        if let Some(needs) = needs {
            let checked = Box::pin(needs.check(&container)).await;
            checked.inspect_err(|why| container.note_about(StateKind::Crashing, service, why))?;
        }
        program(container.clone()).await
    };
    tokio::select! {
        biased;
        why = container.memory.killed() => {
            container.report_why(POD_OUT_OF_MEMORY, "is killed for memory", why);
            Err(OUT_OF_MEMORY.to_owned())
        }
        result = running => result,
    }
}

impl Load for Container {
    fn load(&self) -> (u32, u64) {
        (self.queue.load(Ordering::Relaxed), self.memory.used())
    }
}

impl Container {
    /// Starts a task that ends with the container.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.executor.execute(task);
    }

    /// Logs what happens to this pod, at most once a minute for each kind.
    pub fn report(&self, kind: &str, what: impl std::fmt::Display) {
        self.note(kind, "");
        if self.throttle.admit(kind).is_some() {
            let service = self.service.as_str();
            tracing::info!(kind, service, "a pod of {service} {what}");
        }
    }

    /// As [`Container::report`], with a reason.
    pub fn report_why(&self, kind: &str, what: &str, why: impl std::fmt::Display) {
        match kind {
            POD_OVERLOADED => self.note(kind, format_args!("it {what}: {why}")),
            _ => self.note(kind, &why),
        }
        if self.throttle.admit(kind).is_some() {
            let service = self.service.as_str();
            info_with_detail!(format!("a pod of {service} {what}"), why, kind, service);
        }
    }

    /// Records the state that a kind of event reports, if there is one.
    fn note(&self, kind: &str, detail: impl ToString) {
        if let Some(kind) = StateKind::named(kind) {
            self.note_about(kind, &self.service, detail);
        }
    }

    /// Records a state of this pod whose subject can be another service.
    pub fn note_about(&self, kind: StateKind, subject: &str, detail: impl ToString) {
        let own = self.env.identity();
        telemetry::note(kind, subject, [&own.machine, &own.process], detail);
    }

    /// Reports that the pod's circuit breaker has rejected a call.
    pub fn report_rejection(&self, callee: &str, why: &str) {
        let service = self.service.as_str();
        self.note_about(StateKind::BreakerOpen, callee, format_args!("in {service}: {why}"));
        if self.throttle.admit(&format!("{BREAKER_OPEN}/{callee}")).is_some() {
            let kind = BREAKER_OPEN;
            let text = format!("a circuit breaker in {service} rejects calls to {callee}");
            info_with_detail!(text, why, kind, service);
        }
    }

    /// Reports that the pod has ejected one of a callee's pods.
    pub fn report_ejection(&self, callee: &str, time: Duration) {
        let (kind, caller, seconds) = (PODS_EJECTED, &self.service, time.as_secs());
        let text = format!("{caller} ejects a failing pod of {callee} for {seconds} s");
        tracing::info!(kind, service = callee, "{text}");
    }

    /// Returns the CPU time that it has used.
    pub fn cpu_time(&self) -> Duration {
        *self.cpu_time.lock()
    }

    /// Whether it has no open request.
    pub fn is_idle(&self) -> bool {
        self.places.available_permits() == self.profile.max_requests as usize
    }

    /// Begins the choice of a pod for one call.
    pub fn selection<'s>(&'s self, outliers: Option<&'s Outliers>) -> Selection<'s> {
        Selection::new(outliers, &self.choices)
    }

    /// Returns the address for a call of a service: the proxy of the mesh, or else a ready pod.
    ///
    /// # Errors
    /// As [`Routes::pick`].
    pub fn route(
        &self,
        service: &str,
        port: ServicePort,
        proxy: SocketAddr,
        selection: &mut Selection,
    ) -> Result<SocketAddr, Unrouted> {
        self.routes.as_ref().map_or(Ok(proxy), |it| {
            let own = self.subscription.as_deref();
            it.pick_with(own, service, port, Some(self.pod_ip), selection)
        })
    }

    async fn use_cpu(&self, cpu: Duration) {
        self.env.use_cpu(cpu).await;
        *self.cpu_time.lock() += cpu;
    }

    /// Answers the requests on `listener`. Never returns. `cost` returns the number of requests that a path stands for.
    pub async fn serve<H, A>(
        self: &Arc<Self>,
        tasks: &Tasks,
        listener: Box<dyn Listener>,
        answer: H,
        cost: fn(&str) -> u32,
    ) where
        H: Fn(IncomingRequest) -> A + Clone + Send + Sync + 'static,
        A: Future<Output = Answer> + Send + 'static,
    {
        let (backlog, mut abandoned) = mpsc::unbounded_channel::<http::Uri>();
        let work = async {
            while let Some(uri) = abandoned.recv().await {
                self.work_in_vain(cost(uri.path()));
            }
        };
        tokio::join!(serve_with_backlog(tasks, listener, answer, backlog), work);
    }

    /// Starts the work for requests whose callers gave up before the pod read them, unless the pod cancels.
    pub fn work_in_vain(self: &Arc<Self>, count: u32) {
        if count > 0 && !self.profile.cancels && !self.is_trivial(count) {
            let (container, mut visit) = (self.clone(), Visit::begin(&self.service, 0));
            visit.discard();
            self.spawn(async move { drop(container.work_on(count, visit).await) });
        }
    }

    /// Whether `count` requests are too little work to build a queue.
    fn is_trivial(&self, count: u32) -> bool {
        let Profile { cpu_per_request, cpu_limit, delay, .. } = self.profile;
        cpu_per_request * count <= Duration::from_millis(1)
            && cpu_limit.is_none()
            && delay.is_zero()
    }

    /// Does the pod's own work for `count` requests that arrive together.
    ///
    /// # Errors
    /// Why it refuses them.
    pub async fn work(self: &Arc<Self>, count: u32) -> Result<OpenRequest, WorkError> {
        self.work_on(count, Visit::begin(&self.service, self.number.load(Ordering::Relaxed))).await
    }

    async fn work_on(
        self: &Arc<Self>,
        count: u32,
        mut visit: Visit,
    ) -> Result<OpenRequest, WorkError> {
        let profile = &self.profile;
        let (queue, memory) = self.load();
        visit.set_load(queue, memory);
        let Ok(place) = self.places.clone().try_acquire_owned() else {
            self.report_why(
                POD_OVERLOADED,
                "refuses requests",
                format_args!("{} are open", profile.max_requests),
            );
            return Err(WorkError::Refused("too many requests"));
        };
        self.check_api().map_err(WorkError::Refused)?;
        let bytes = profile.memory_per_request * u64::from(count);
        self.memory.allocate(bytes + profile.leak_per_request * u64::from(count));
        visit.set_load(queue, self.memory.used());
        let mut request = OpenRequest { memory: self.memory.clone(), bytes, _place: place, visit };
        let cpu = profile.cpu_per_request * count;
        if self.is_trivial(count) {
            self.use_cpu(cpu).await;
        } else if profile.cancels {
            self.compute(cpu).await;
        } else {
            let (container, (done, result)) = (self.clone(), oneshot::channel());
            self.spawn(async move {
                container.compute(cpu).await;
                drop(done.send(request));
            });
            request = result.await.map_err(|_| WorkError::Refused("the container stops"))?;
        }
        if self.errors.lock().chance(profile.errors) {
            Err(WorkError::Internal)
        } else {
            request.visit.set_ok(true);
            Ok(request)
        }
    }

    /// Fails once `api-grace` has expired.
    pub fn check_api(&self) -> Result<(), &'static str> {
        let answered = *self.api_answer.lock();
        if self
            .profile
            .api_grace
            .is_some_and(|grace| answered.is_none_or(|at| at.elapsed() > grace))
        {
            self.report_why(
                API_FORGOTTEN,
                "stops serving",
                "it has no recent answer of the apiservers",
            );
            return Err("no connection to the apiservers");
        }
        Ok(())
    }

    async fn compute(&self, cpu: Duration) {
        let arrived = Instant::now();
        self.queue.fetch_add(1, Ordering::Relaxed);
        let queued = Queued(&self.queue);
        let thread = self.threads.acquire().await;
        drop(queued);
        // Booked CPU time is not returned, so work that can be cancelled books it in parts.
        let millis = (cpu / SLICES).as_millis().max(1) as u64;
        let slice = if self.profile.cancels { Duration::from_millis(millis) } else { cpu };
        let mut left = cpu;
        loop {
            let part = slice.min(left);
            self.spend(part).await;
            left -= part;
            if left.is_zero() {
                break;
            }
        }
        drop(thread);
        if arrived.elapsed() > cpu + NOTABLE_WAIT {
            self.report_why(POD_OVERLOADED, "lacks CPU", "requests wait for more than a second");
        }
        wait(self.profile.delay).await;
    }

    /// Uses CPU time of the node, and waits until the container's quota covers it.
    async fn spend(&self, cpu: Duration) {
        let released = self.profile.cpu_limit.map(|limit| {
            let mut spent = self.quota_spent.lock();
            *spent = (*spent).max(Instant::now()) + cpu * 1000 / limit as u32;
            *spent - QUOTA_PERIOD
        });
        self.use_cpu(cpu).await;
        if let Some(released) = released.filter(|at| *at > Instant::now()) {
            sleep_until(released).await;
        }
    }
}
