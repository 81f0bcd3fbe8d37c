//! Executes the faults of a schedule on the simulated cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_containers::Runtime;
use harness_env::Lock;
use harness_sim::{FaultId, Side, World};
use tokio::sync::{RwLock, RwLockReadGuard};
use tokio::time::sleep;

use super::replicas::{Replicas, Signal};
use crate::cluster::{CONTROL_PLANE, Cluster};
use crate::search::record::history::{Effect, Request};
use crate::search::record::injection::Fault;

/// The machine through which all connections of the tested programs go.
pub(crate) const GATEWAY: &str = "gateway";
/// The machine of the apiserver whose cache [`Fault::StaleCache`] stops.
pub(crate) const SECOND_CONTROL_PLANE: &str = "control-plane-2";

/// The duration of [`Fault::Partition`].
pub(crate) const PARTITION: Duration = Duration::from_mins(2);
/// The delay of [`Fault::DelayedWatch`].
const WATCH_DELAY: Duration = Duration::from_secs(30);
/// The delay of [`Fault::LaggingWatch`]: longer than `ExpectationsTimeout` in `pkg/controller` of Kubernetes.
const WATCH_LAG: Duration = Duration::from_mins(6);
/// The pause of [`Fault::ApiserverRestart`].
const APISERVER_RESTART: Duration = Duration::from_secs(5);
/// The duration of the other faults. It is longer than the lease of a leader, usually 15 s.
const MINUTE: Duration = Duration::from_secs(60);
/// The time between the stop of a cache and the restart of the program in [`Fault::StaleCache`].
const STALE_RESTART: Duration = Duration::from_secs(10);
/// The time for which that fault waits for the next step of a user, and the time that the program has for this step.
const STEP_WAIT: Duration = Duration::from_mins(2);
const STEP_WORK: Duration = Duration::from_secs(20);
const TICK: Duration = Duration::from_secs(1);
/// The duration of [`Fault::Downtime`].
pub(crate) const DOWNTIME: Duration = Duration::from_mins(5);
/// The duration of [`Fault::LostNode`]: the node counts as lost after 50 s, and its pods leave 300 s later.
const NODE_LOSS: Duration = Duration::from_mins(7);

impl Fault {
    /// Returns how long a fault can keep a correct operator from acting.
    pub(crate) fn impairment(self) -> Duration {
        use Fault::*;
        match self {
            LaggingWatch => WATCH_LAG,
            Partition => PARTITION,
            DelayedWatch => WATCH_DELAY,
            Downtime => DOWNTIME,
            Pause | StaleCache | ExpiredLease | ResourceOutage | GroupOutage | WebhookOutage => {
                MINUTE
            }
            _ => Duration::ZERO,
        }
    }
}

/// Executes faults.
pub(crate) struct Injector {
    cluster: Cluster,
    replicas: Arc<Replicas>,
    /// The replica that [`Fault::SecondReplica`] starts.
    spare: Option<usize>,
    /// Requests of users hold it for reading, and a restart of the apiserver for writing.
    users: RwLock<()>,
    state: Lock<State>,
}

#[derive(Default)]
struct State {
    /// The end of the last fault, in virtual time.
    end: Duration,
    /// The second apiserver, if the schedule needs it.
    second: Option<SocketAddr>,
    /// The end of the last [`Fault::StaleCache`].
    stale_until: Duration,
    outages: Vec<Outage>,
    /// The time of the latest write of the workload.
    user_write: Duration,
}

/// Requests that fail for some time.
struct Outage {
    scope: Scope,
    status: u16,
    until: Duration,
}

enum Scope {
    /// The writes of a lease by a replica.
    Lease(usize, String),
    Resource(String),
    Group(String),
}

impl Injector {
    pub fn new(cluster: Cluster, replicas: Arc<Replicas>, spare: Option<usize>) -> Self {
        let (users, state) = (RwLock::default(), Lock::default());
        Injector { cluster, replicas, spare, users, state }
    }

    fn world(&self) -> World {
        self.cluster.world()
    }

    /// Returns the virtual time since the start of the run.
    pub fn now(&self) -> Duration {
        self.world().now()
    }

    /// Returns the cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the processes of the tested programs.
    pub fn replicas(&self) -> &Arc<Replicas> {
        &self.replicas
    }

    /// Starts the apiserver that [`Fault::StaleCache`] needs.
    pub async fn add_apiserver(&self) {
        let address = self.cluster.add_apiserver(SECOND_CONTROL_PLANE).await;
        self.state.lock().second = Some(address);
    }

    /// Returns the virtual time at which the last fault ends.
    pub fn end(&self) -> Duration {
        self.state.lock().end
    }

    /// Waits until the apiserver is not restarting. While the guard exists, it does not restart.
    pub async fn apiserver_for_user(&self) -> (SocketAddr, RwLockReadGuard<'_, ()>) {
        let guard = self.users.read().await;
        (self.cluster.apiserver(), guard)
    }

    /// Returns the apiserver for a request of the program. `is_cached` tells whether a cache may answer.
    pub fn apiserver(&self, is_cached: bool) -> SocketAddr {
        let state = self.state.lock();
        let is_stale = is_cached && self.now() < state.stale_until;
        state.second.filter(|_| is_stale).unwrap_or_else(|| self.cluster.apiserver())
    }

    /// Returns the status with which an outage refuses a request.
    pub fn outage(&self, replica: usize, object: &str, request: &Request) -> Option<u16> {
        let is_affected = |outage: &&Outage| match &outage.scope {
            Scope::Lease(of, lease) => request.is_write && *of == replica && lease == object,
            Scope::Resource(resource) => *resource == request.resource,
            Scope::Group(group) => request.api.as_ref().is_some_and(|api| api.group == *group),
        };
        let (now, state) = (self.now(), self.state.lock());
        state.outages.iter().filter(is_affected).find(|it| now < it.until).map(|it| it.status)
    }

    /// Starts a fault that lets this request and later ones fail. Returns `false` for other faults.
    pub fn begin_outage(
        &self,
        fault: Fault,
        replica: usize,
        object: &str,
        request: &Request,
    ) -> bool {
        let group: String = request.api.iter().map(|api| api.group.as_str()).collect();
        let (scope, status) = match fault {
            Fault::ExpiredLease => (Scope::Lease(replica, object.to_owned()), 500),
            Fault::ResourceOutage => (Scope::Resource(request.resource.clone()), 500),
            Fault::BrokenGroup if group.is_empty() => return false,
            Fault::GroupOutage | Fault::BrokenGroup => (Scope::Group(group), 503),
            _ => return false,
        };
        let until = if fault == Fault::BrokenGroup { Duration::MAX } else { self.extend(MINUTE) };
        self.state.lock().outages.push(Outage { scope, status, until });
        true
    }

    /// Delays the events of a watch.
    pub async fn delay_watch(&self, fault: Fault) {
        let delay = if fault == Fault::LaggingWatch { WATCH_LAG } else { WATCH_DELAY };
        self.extend(delay);
        sleep(delay).await;
    }

    /// Starts a fault of the machines or processes, at a moment that concerns `replica`. Returns whether it has an
    /// effect. Faults that change only answers or objects are the task of the gateway and its protocols.
    pub fn begin(self: &Arc<Self>, fault: Fault, replica: usize) -> bool {
        use Fault::*;
        let (world, replicas) = (self.world(), self.replicas.clone());
        let machine = replicas.machine(replica);
        self.extend(Duration::ZERO);
        match fault {
            Kill => replicas.kill(replica),
            Downtime => replicas.stop_until(replica, self.extend(DOWNTIME)),
            Terminate => {
                self.extend(Replicas::GRACE);
                return replicas.terminate(replica);
            }
            ApiserverRestart => self.restart_apiserver(),
            Partition => {
                let [program, gateway] = [machine.as_str(), GATEWAY].map(side);
                self.end_after(PARTITION, world.partition(program, gateway));
            }
            DroppedConnections => world.drop_connections(&machine, GATEWAY),
            Pause => return self.pause(replica),
            SecondReplica => return self.start_replica(),
            SlowClock => {
                let nanos = -(MINUTE.as_nanos() as i64);
                self.end_after(MINUTE, world.begin(harness_sim::Fault::Skew { machine, nanos }));
                replicas.signal(replica, Signal::Clock { skew_nanos: nanos });
                self.after(MINUTE, move || {
                    replicas.signal(replica, Signal::Clock { skew_nanos: 0 })
                });
            }
            StaleCache => {
                let [etcd, second] = [CONTROL_PLANE, SECOND_CONTROL_PLANE].map(side);
                self.end_after(MINUTE, world.hold(etcd, second));
                self.state.lock().stale_until = self.now() + MINUTE;
                self.after(STALE_RESTART, move || replicas.kill(replica));
            }
            // The gateway, `begin_outage` and the protocols inject these.
            LostAnswer | Conflict | ServerError | ExpiredLease | ClosedWatch | DelayedWatch
            | ExpiredWatch | TooManyRequests | Unavailable | Timeout | Unauthorized | Forbidden
            | ErrorAfterWrite | TimeoutAfterWrite | ResourceOutage | GroupOutage | BrokenGroup
            | DeletedChild | ChangedChild | ReplacedChild | EvictedPod | CrashedPod | LostNode
            | WebhookOutage | LaggingWatch => return false,
            SetField | ChangeField | RemoveField | RepairField | RevertField | Upgrade => {
                return false;
            }
        }
        true
    }

    /// Records a write of the workload.
    pub fn note_user_write(&self) {
        self.state.lock().user_write = self.now();
    }

    /// Stops the cache after a write of a user. The program works on the next step, and then restarts with that cache.
    pub fn stop_cache_across_step(self: &Arc<Self>, replica: usize) {
        let (world, injector, start) = (self.world(), self.clone(), self.now());
        let [etcd, second] = [CONTROL_PLANE, SECOND_CONTROL_PLANE].map(side);
        let hold = world.hold(etcd, second);
        self.extend(STEP_WORK);
        world.spawn(async move {
            while world.now() < start + STEP_WAIT
                && injector.state.lock().user_write < start + TICK / 2
            {
                injector.extend(STEP_WORK);
                sleep(TICK).await;
            }
            injector.extend(STEP_WORK + MINUTE);
            sleep(STEP_WORK).await;
            injector.state.lock().stale_until = world.now() + MINUTE;
            injector.replicas.kill(replica);
            injector.end_after(MINUTE, hold);
        });
    }

    /// Switches a node off for the time of [`Fault::LostNode`]. Returns whether it was running.
    pub fn lose_node(&self, node: &str) -> bool {
        let Some(restart) = self.cluster.stop_node(node) else { return false };
        self.after(NODE_LOSS, restart);
        true
    }

    /// Lets the apiserver reach no pod for a minute, and so no webhook.
    pub fn cut_off_pods(&self, effect: Effect) {
        let (world, from) = (self.world(), side(CONTROL_PLANE));
        let partition = harness_sim::Fault::Partition { from, to: Side::All, both_ways: true };
        let fault = world.begin_within(partition, [None, Some(Arc::new(Runtime::is_pod))]);
        self.after(MINUTE, move || {
            world.end(fault);
            effect.record(world.faults().iter().any(|it| it.id == fault && it.effects > 0));
        });
    }

    /// Records that a fault lasts for `time` from now. Returns its end.
    pub fn extend(&self, time: Duration) -> Duration {
        let end = self.now() + time;
        let mut state = self.state.lock();
        state.end = state.end.max(end);
        end
    }

    /// Does the last step of a fault later.
    pub fn after(&self, time: Duration, step: impl FnOnce() + Send + 'static) {
        self.extend(time);
        self.world().spawn(async move {
            sleep(time).await;
            step();
        });
    }

    fn end_after(&self, time: Duration, fault: FaultId) {
        let world = self.world();
        self.after(time, move || world.end(fault));
    }

    fn restart_apiserver(self: &Arc<Self>) {
        self.extend(APISERVER_RESTART);
        let injector = self.clone();
        self.world().spawn(async move {
            let _users = injector.users.write().await;
            injector.cluster.restart_apiserver(APISERVER_RESTART).await;
        });
    }

    fn pause(&self, replica: usize) -> bool {
        let Some(process) = self.replicas.process(replica) else { return false };
        let (world, replicas) = (self.world(), self.replicas.clone());
        world.pause(&process);
        replicas.signal(replica, Signal::Pause);
        self.after(MINUTE, move || {
            world.resume(&process);
            replicas.signal(replica, Signal::Resume);
        });
        true
    }

    fn start_replica(&self) -> bool {
        let Some(spare) = self.spare.filter(|spare| self.replicas.process(*spare).is_none()) else {
            return false;
        };
        self.extend(MINUTE);
        let replicas = self.replicas.clone();
        self.world().spawn(async move {
            let _ = tokio::time::timeout(MINUTE, replicas.supervise(spare)).await;
            replicas.kill(spare);
        });
        true
    }
}

fn side(machine: &str) -> Side {
    Side::Machine(machine.to_owned())
}
