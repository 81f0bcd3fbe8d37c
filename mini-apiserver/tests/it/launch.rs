//! Starts the programs of a cluster's description, in the simulator or in memory.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anatomy_proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse};
use bytes::Bytes;
use harness_env::local::LocalNet;
use harness_env::{Env, Task, Tasks};
use harness_http::Pool;
use harness_sim::{Process, World};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use mini_apiserver::Version;
use mini_apiserver::cluster::{Description, Program, stored};
use mini_apiserver::rest_client::{Client, Identity};
use mini_etcd::client::{self, Generation};
use mini_etcd::{Profile, server};
use serde_json::Value;

/// Describes a bare cluster whose apiserver has port 8080 of a simulated machine.
pub fn bare(world: &World, machine: &str) -> Description {
    Description::new(SocketAddr::new(world.ip(machine), 8080)).bare()
}

/// Describes a cluster of 1.7 with an etcd of its time, which runs on the machine `etcd`.
pub fn of_2017(world: &World, machine: &str) -> Description {
    let at = |port| SocketAddr::new(world.ip("etcd"), port);
    let member = server::Config::new("e1", at(2379), at(2380), Profile::V3_2_9);
    bare(world, machine).release(Version::V1_7).etcd_member(member)
}

/// Starts a program in the simulator.
pub fn start(world: &World, machine: &str, program: Program) -> Process {
    world.start(machine, program.name, move |env| program.run(env))
}

/// Starts the etcd member of a cluster in the simulator.
pub fn start_member(world: &World, machine: &str, cluster: &Description) -> Process {
    start(world, machine, cluster.etcd_program().expect("the cluster has a member"))
}

/// Starts a program as a task.
pub fn spawn(tasks: &Tasks, env: Env, program: Program) -> Task {
    tasks.spawn_owned(async move { panic!("{} ended: {:?}", program.name, program.run(env).await) })
}

/// A cluster in memory whose etcd outlives its apiservers, and clients of both.
pub struct Rig {
    pub cluster: Description,
    pub client: Client,
    pub etcd: client::Client,
    env: Env,
    net: LocalNet,
    tasks: Tasks,
    _member: Task,
}

impl Rig {
    /// Starts etcd.
    pub async fn new() -> Self {
        Rig::with(|_| {}).await
    }

    /// Starts etcd with other settings.
    pub async fn with(change: impl FnOnce(&mut server::Config)) -> Self {
        let (net, ip) = (LocalNet::default(), IpAddr::from([127, 0, 0, 1]));
        let env = net.env("test", ip, None);
        let mut cluster = Description::new(SocketAddr::new(ip, 8080));
        change(cluster.etcd.as_mut().expect("a member"));
        let tasks = env.tasks();
        let member =
            spawn(&tasks, net.env("etcd", ip, None), cluster.etcd_program().expect("a member"));
        // A connection without a listener would leave the network in memory.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let config = client::Config {
            endpoints: cluster.apiserver.etcd.clone(),
            generation: Generation::Grpc105,
        };
        let etcd = client::Client::new(&env, "test", config);
        let client = Client::new(&env, "test", cluster.address, Identity::User("admin".into()));
        Rig { cluster, client, etcd, env, net, tasks, _member: member }
    }

    /// Starts a program. Dropping the result stops it.
    pub async fn start(&self, program: Program) -> Task {
        let ip = program.node.map_or(self.cluster.address.ip(), |n| IpAddr::from([127, 0, 1, n]));
        let task = spawn(&self.tasks, self.net.env(program.name, ip, None), program);
        tokio::time::sleep(Duration::from_secs(1)).await;
        task
    }

    /// Starts an apiserver of a release.
    pub async fn apiserver(&self, release: Version) -> Task {
        self.start(self.cluster.clone().release(release).apiserver_program()).await
    }

    /// Chooses the release as the program does.
    pub async fn claim(&self, wanted: Option<Version>) -> Result<Version, stored::Error> {
        Ok(stored::claim(&self.env, &self.cluster.apiserver.etcd, wanted).await?.release)
    }

    /// Writes a key of etcd.
    pub async fn put(&self, key: &str, value: impl Into<Bytes>) {
        let request =
            PutRequest { key: key.to_string().into(), value: value.into(), ..Default::default() };
        self.etcd.put(request).await.expect("etcd takes it");
    }

    /// Reads a key of etcd as of a revision (0: now).
    pub async fn read(&self, key: &str, revision: i64) -> Result<RangeResponse, client::Error> {
        self.etcd
            .range(RangeRequest { key: key.to_string().into(), revision, ..Default::default() })
            .await
    }

    /// Returns the revision of etcd.
    pub async fn revision(&self) -> i64 {
        self.read("any", 0).await.expect("etcd answers").header.expect("a header").revision
    }

    /// Sends a request to the apiserver, and returns the whole response.
    pub async fn send(
        &self,
        method: &str,
        path: &str,
        body: Option<(&str, &Value)>,
    ) -> Response<String> {
        let (kind, text) = body
            .map_or(("application/json", String::new()), |(kind, value)| (kind, value.to_string()));
        let request = Request::builder().method(method).uri(path).header("content-type", kind);
        let request = request.body(Full::<Bytes>::from(text)).expect("a request");
        let pool = Pool::new(&self.env, 0, Duration::ZERO);
        let mut connection = pool.connect(self.cluster.address).await.expect("it listens");
        let response = connection.sender.send_request(request).await.expect("a response");
        let (head, body) = response.into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        Response::from_parts(head, String::from_utf8_lossy(&body).into_owned())
    }
}
