//! The scheduler of 1.35, with the default profile of `pkg/scheduler`.
//!
//! One task owns all state. It applies the changes that informers report, takes the most important pod
//! from the [`queue`], and carries out the [`decision`] about it. It counts the pod on its node at once,
//! and sends the binding in the background. The informers of storage and of namespaces start when the
//! first pod needs them.

mod cluster;
mod decision;
mod filter;
pub(crate) mod pod;
mod pod_affinity;
mod preemption;
mod queue;
mod refusal;
mod score;
mod spread;
mod volumes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Rng, Task, Tasks};
use mini_apiserver_common::controller::events::{Recorder, Subject};
use mini_apiserver_common::controller::{claims, pod_status};
use mini_apiserver_common::election::format_time;
use mini_apiserver_common::rest_client::informer::{Change, Informer};
use mini_apiserver_common::rest_client::throttle::Throttle;
use mini_apiserver_common::rest_client::{Client, Error, accessors};
use mini_apiserver_common::scheduler::binding::{binding, log_failure};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};

use cluster::Cluster;
use decision::Decision;
use pod::{Pod, Term};
use preemption::Plan;
use queue::Queue;
use volumes::{Choice, Storage};

/// The `schedulerName` of the pods that this scheduler places.
const NAME: &str = "default-scheduler";
/// `bindTimeoutSeconds` of `VolumeBinding`.
const VOLUME_TIMEOUT: Duration = Duration::from_mins(10);

enum Input {
    Pod(Change),
    Node(Change),
    Namespace(Change),
    Storage(Change),
    /// The claims of a pod are bound.
    VolumesBound(Arc<Pod>),
    /// A pod that is counted on a node cannot be bound, for this reason.
    Failed(Arc<Pod>, String),
}

struct Scheduler {
    env: Env,
    tasks: Tasks,
    client: Client,
    events: Recorder,
    inputs: mpsc::UnboundedSender<Input>,
    cluster: Cluster,
    /// The pods of this scheduler, until the informer shows their node.
    queue: Queue,
    storage: Storage,
    /// Fires after each change of storage; `None` before its informers have started.
    storage_changes: Option<watch::Sender<()>>,
    /// The tasks of the pods that wait for their volumes, by key.
    volume_waits: BTreeMap<String, Task>,
    needs_namespaces: bool,
    follows_namespaces: bool,
    rng: Rng,
    throttle: Throttle,
}

/// Runs the scheduler forever.
pub async fn run(env: Env, client: Client) {
    let (tasks, (sender, mut inputs)) = (env.tasks(), mpsc::unbounded_channel());
    let mut scheduler = Scheduler {
        events: Recorder::start(&env, &tasks, client.clone(), NAME, ""),
        rng: env.rng("place"),
        env,
        tasks,
        client,
        inputs: sender,
        cluster: Cluster::default(),
        queue: Queue::default(),
        storage: Storage::default(),
        storage_changes: None,
        volume_waits: BTreeMap::new(),
        needs_namespaces: false,
        follows_namespaces: false,
        throttle: Throttle::default(),
    };
    let pods = scheduler.follow("/api/v1/pods", Input::Pod);
    scheduler.follow("/api/v1/nodes", Input::Node).synced().await;
    pods.synced().await;
    loop {
        while let Ok(input) = inputs.try_recv() {
            scheduler.apply(input).await;
        }
        if let Some(pod) = scheduler.queue.pop() {
            scheduler.attempt(pod).await;
            tokio::task::coop::consume_budget().await;
            continue;
        }
        let input = match scheduler.queue.due() {
            Some(due) => tokio::time::timeout_at(due, inputs.recv()).await.ok().flatten(),
            None => inputs.recv().await,
        };
        if let Some(input) = input {
            scheduler.apply(input).await;
        }
    }
}

impl Scheduler {
    fn follow(&self, path: &str, input: fn(Change) -> Input) -> Informer {
        let informer = Informer::start_lean(&self.env, &self.tasks, &self.client, path);
        let inputs = self.inputs.clone();
        // The receiver lives as long as the informer.
        informer.subscribe(move |change| drop(inputs.send(input(change.clone()))));
        informer
    }

    async fn apply(&mut self, input: Input) {
        let differs = |change: &Change, fields: &[&str]| match change {
            Change::Updated(old, new) => fields.iter().any(|at| old.pointer(at) != new.pointer(at)),
            _ => true,
        };
        match input {
            Input::Pod(change) => self.apply_pod(change),
            Input::Node(change) => {
                // Most changes are heartbeats.
                if differs(&change, &["/metadata/labels", "/spec", "/status/allocatable"]) {
                    let node = change.object();
                    let is_gone = matches!(change, Change::Deleted(_));
                    let object = if is_gone { Arc::default() } else { node.clone() };
                    self.cluster.set_node(accessors::name(node), object);
                    self.queue.wake_all();
                }
            }
            Input::Namespace(change) => {
                if differs(&change, &["/metadata/labels"]) {
                    self.queue.wake_all();
                }
            }
            Input::Storage(change) => {
                self.storage.observe(change.object());
                self.storage_changes.iter().for_each(|changes| changes.send_replace(()));
                self.queue.wake_all();
            }
            Input::VolumesBound(pod) if self.is_assumed(&pod) => self.bind(pod),
            Input::Failed(pod, why) if self.is_assumed(&pod) => self.fail(&pod, &why).await,
            Input::VolumesBound(_) | Input::Failed(..) => {}
        }
    }

    /// Whether a pod is counted on a node that the informer does not show yet.
    fn is_assumed(&self, pod: &Pod) -> bool {
        let known = self.queue.get(&pod.key);
        known.is_some_and(|known| accessors::uid(&known.object) == accessors::uid(&pod.object))
            && self.cluster.place_of(&pod.key).is_some()
    }

    fn apply_pod(&mut self, change: Change) {
        let pod = Arc::new(Pod::new(change.object().clone()));
        let object = &*pod.object;
        // The pod was deleted and created again with the same name between two lists.
        if matches!(&change, Change::Updated(old, _) if accessors::uid(old) != accessors::uid(object))
        {
            self.forget(&pod);
        }
        self.needs_namespaces |= pod.terms().any(Term::reads_namespaces);
        let node = accessors::text(object, "/spec/nodeName");
        if matches!(change, Change::Deleted(_)) || accessors::is_finished(object) {
            self.forget(&pod);
        } else if !node.is_empty() {
            self.queue.remove(&pod.key);
            self.volume_waits.remove(&pod.key);
            self.place(&pod, node);
        } else if ["", NAME].contains(&accessors::text(object, "/spec/schedulerName"))
            && accessors::items(object, "/spec/schedulingGates").is_empty()
            && !accessors::is_terminating(object)
        {
            if self.queue.get(&pod.key).is_none() {
                self.cluster.nominate(&pod, accessors::text(object, "/status/nominatedNodeName"));
            }
            self.queue.set(pod);
        } else {
            self.forget(&pod);
        }
    }

    fn forget(&mut self, pod: &Arc<Pod>) {
        self.queue.remove(&pod.key);
        self.volume_waits.remove(&pod.key);
        let was_nominated = self.cluster.nominate(pod, "");
        if self.cluster.remove(&pod.key).is_some() || was_nominated {
            self.queue.wake_all();
        }
    }

    /// Counts a pod on a node, and wakes the pods that this can help.
    fn place(&mut self, pod: &Arc<Pod>, node: &str) {
        let has_moved =
            [self.cluster.nomination(&pod.key), self.cluster.place_of(&pod.key).unwrap_or("")]
                .iter()
                .any(|old| !old.is_empty() && *old != node);
        self.cluster.nominate(pod, "");
        let is_terminating = |pod: &Pod| accessors::is_terminating(&pod.object);
        match self.cluster.place(pod.clone(), node) {
            _ if has_moved => self.queue.wake_all(),
            // The binding has added the labels of the node's zone.
            Some(old)
                if old.labels() != pod.labels() && old.object["spec"]["nodeName"].is_null() =>
            {
                self.queue.wake_for_pod();
            }
            Some(old) if old.labels() != pod.labels() || old.requests != pod.requests => {
                self.queue.wake_all();
            }
            Some(old) if is_terminating(&old) == is_terminating(pod) => {}
            _ => self.queue.wake_for_pod(),
        }
    }

    /// Starts the informers that the decision about a pod needs.
    async fn prepare(&mut self, pod: &Pod) {
        if self.needs_namespaces && !self.follows_namespaces {
            let namespaces = self.follow("/api/v1/namespaces", Input::Namespace);
            namespaces.synced().await;
            (self.cluster.namespaces, self.follows_namespaces) = (namespaces.store, true);
        }
        if self.storage_changes.is_none() && claims::of(&pod.object).next().is_some() {
            let informers = [
                "/api/v1/persistentvolumeclaims",
                "/api/v1/persistentvolumes",
                "/apis/storage.k8s.io/v1/storageclasses",
            ]
            .map(|path| self.follow(path, Input::Storage));
            for informer in &informers {
                informer.synced().await;
            }
            [self.storage.claims, self.storage.volumes, self.storage.classes] =
                informers.map(|informer| informer.store);
            self.storage_changes = Some(watch::Sender::new(()));
        }
    }

    async fn attempt(&mut self, pod: Arc<Pod>) {
        self.prepare(&pod).await;
        let decision =
            decision::decide(&pod, &self.cluster, &self.storage, &self.client, &mut self.rng);
        let (why, nominated) = match decision.await {
            Ok(Decision::Bind(node, choices)) => return self.assume(pod, &node, choices).await,
            Ok(Decision::Wait(why, nominated)) => (why, nominated),
            Ok(Decision::Preempt(why, plan)) => match self.preempt(&pod, &plan).await {
                Ok(()) => (why, plan.node),
                Err(error) => return self.fail(&pod, &error.message()).await,
            },
            Err(error) => return self.fail(&pod, &error.message()).await,
        };
        if self.cluster.nominate(&pod, &nominated) {
            self.queue.wake_all();
        }
        self.queue.park(&pod.key);
        if self.report(&pod, "Unschedulable", &why).await.is_err() {
            self.queue.wake(pod.key.clone());
        }
    }

    /// Counts a pod on its node, and binds it as soon as its claims are bound.
    async fn assume(&mut self, pod: Arc<Pod>, node: &str, choices: Vec<Choice>) {
        self.place(&pod, node);
        let changes = self.storage_changes.as_ref().filter(|_| !choices.is_empty());
        let Some(changes) = changes.map(watch::Sender::subscribe) else { return self.bind(pod) };
        let explain =
            |why| format!("running PreBind plugin \"VolumeBinding\": binding volumes: {why}");
        if let Err(error) = self.storage.reserve(&self.client, &choices, node).await {
            return self.fail(&pod, &explain(error.message())).await;
        }
        let bound = volumes::wait_until_bound(choices, self.storage.claims.clone(), changes);
        let (key, inputs) = (pod.key.clone(), self.inputs.clone());
        let task = self.tasks.spawn_owned(async move {
            let result = tokio::time::timeout(VOLUME_TIMEOUT, bound).await;
            drop(inputs.send(match result {
                Ok(Ok(())) => Input::VolumesBound(pod),
                Ok(Err(why)) => Input::Failed(pod, explain(why)),
                Err(_) => Input::Failed(pod, explain("context deadline exceeded".to_string())),
            }));
        });
        self.volume_waits.insert(key, task);
    }

    fn bind(&self, pod: Arc<Pod>) {
        let node = self.cluster.place_of(&pod.key).unwrap_or_default().to_string();
        let (client, events, inputs) =
            (self.client.clone(), self.events.clone(), self.inputs.clone());
        self.tasks.spawn(async move {
            let (path, binding) = binding(&pod.object, &node);
            match client.create(&path, &binding).await {
                Ok(_) => {
                    let message = format!("Successfully assigned {} to {node}", pod.key);
                    events.record(&Subject::pod(&pod.object), "Scheduled", &message);
                }
                Err(error) => {
                    let why = format!("running Bind plugin \"DefaultBinder\": {}", error.message());
                    drop(inputs.send(Input::Failed(pod, why)));
                }
            }
        });
    }

    async fn preempt(&self, pod: &Pod, plan: &Plan) -> Result<(), Error> {
        let why = format!("{NAME}: preempting to accommodate a higher priority pod");
        let (condition, now) =
            (pod_status::disruption(preemption::REASON, &why), format_time(self.env.wall()));
        let message =
            format!("Preempted by pod {} on node {}", accessors::uid(&pod.object), plan.node);
        for victim in plan.victims.iter().map(|victim| &*victim.object) {
            let mark =
                |victim: &mut Value| pod_status::set_condition(victim, condition.clone(), &now);
            pod_status::update(&self.client, victim, mark).await?;
            pod_status::delete(&self.client, victim, None).await?;
            self.events.record(&Subject::pod(victim), "Preempted", &message);
            let (key, by, node) = (accessors::key(victim), &pod.key, &plan.node);
            tracing::info!(kind = "pod.preempted", pod = %key, "{key} on {node} is preempted by {by}");
        }
        Ok(())
    }

    /// Tries a pod again after its back-off, because a request has failed.
    async fn fail(&mut self, pod: &Pod, why: &str) {
        self.volume_waits.remove(&pod.key);
        self.queue.park(&pod.key);
        self.queue.wake(pod.key.clone());
        if self.cluster.remove(&pod.key).is_some() {
            self.queue.wake_all();
        }
        // The next attempt reports again.
        drop(self.report(pod, "SchedulerError", why).await);
    }

    /// Says in an Event and in its status why a pod has no node.
    async fn report(&self, pod: &Pod, reason: &str, why: &str) -> Result<(), Error> {
        log_failure(&self.throttle, &pod.key, why);
        let key = &pod.key;
        if ["Insufficient", "affinity", "spread"].iter().any(|reason| why.contains(reason))
            && pod_status::condition(&pod.object["status"], "PodScheduled").is_null()
        {
            let why = why.split(". ").next().unwrap_or(why).trim_end_matches('.');
            tracing::info!(kind = "pod.pending", pod = %key, "{key} is Pending: {why}");
        }
        self.events.warn(&Subject::pod(&pod.object), "FailedScheduling", why);
        let nominated = self.cluster.nomination(&pod.key);
        let old = pod_status::condition(&pod.object["status"], "PodScheduled");
        if old["message"] == why
            && accessors::text(&pod.object, "/status/nominatedNodeName") == nominated
        {
            return Ok(());
        }
        let new =
            json!({ "type": "PodScheduled", "status": "False", "reason": reason, "message": why });
        let now = format_time(self.env.wall());
        let change = |pod: &mut Value| {
            if accessors::text(pod, "/spec/nodeName").is_empty() {
                pod_status::set_condition(pod, new.clone(), &now);
                pod["status"]["nominatedNodeName"] = nominated.into();
            }
        };
        pod_status::update(&self.client, &pod.object, change).await
    }
}
