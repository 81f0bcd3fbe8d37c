//! Tests programs other than operators: clients of etcd or of the apiserver, and services.
//!
//! The [`search`](crate::search) executes a [`single_run`] for each schedule of faults. All connections go
//! through the [`gateway`](crate::search::run::gateway), which finds the moments of the faults.

mod call;
mod etcd_cluster;
mod etcd_messages;
mod hazards;
mod monitor;
mod network;
mod single_run;
mod timeline;
mod upstream;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::Env;
use harness_sim::Event;

use crate::Etcd;
use crate::search::{Fault, Outcome, Test, test};
pub use single_run::Programs;
use single_run::{Program, Run};

/// The name of etcd in [`Servers`].
const ETCD: &str = "etcd";
/// The name of the apiserver in [`Servers`].
const APISERVER: &str = "apiserver";
/// The machine of the workload, the checks and the invariants.
const USER: &str = "desk";
/// The workload's process name.
const WORKLOAD: &str = "workload";

/// A fault search over Rust programs. Run it with [`Test::test`].
pub type ProgramTest = Test<Programs>;

/// The addresses of the servers that a program can use.
#[derive(Clone, Debug)]
pub struct Servers(BTreeMap<String, SocketAddr>);

impl Servers {
    /// Returns etcd's address, which serves gRPC without TLS. With [`ProgramTest::etcd`], this is a load balancer
    /// in front of the members.
    pub fn etcd(&self) -> SocketAddr {
        self.server(ETCD)
    }

    /// Returns the apiserver's address. It serves plain HTTP.
    pub fn apiserver(&self) -> SocketAddr {
        self.server(APISERVER)
    }

    /// Returns the address of a server added with [`ProgramTest::server`].
    ///
    /// # Panics
    /// Panics if there is no server with this name.
    pub fn server(&self, name: &str) -> SocketAddr {
        *self
            .0
            .get(name)
            .unwrap_or_else(|| panic!("unknown server {name:?}; add it with `.server(…)`"))
    }
}

/// Tests programs that use etcd, the apiserver or each other over HTTP or gRPC.
///
/// A program is an async function that takes an [`Env`] and the [`Servers`] addresses. It is restarted if it
/// returns an error or panics. A baseline run records every request to or from a program, and every stream message.
/// Each later run injects a fault at one of them.
///
/// A run fails if the [workload](ProgramTest::workload), a [check](ProgramTest::check) or an invariant
/// (`always`) fails. Panics are only counted, unless you add [`ProgramTest::fail_on_panic`].
///
/// ```
/// use anatomy::{Connector, Env, Servers};
/// use anatomy::proto::etcdserverpb::kv_client::KvClient;
/// use anatomy::proto::etcdserverpb::{PutRequest, RangeRequest};
/// use hyper_util::client::legacy::Client;
/// use hyper_util::rt::TokioExecutor;
/// use tonic::Status;
///
/// type Etcd = KvClient<Client<Connector, tonic::body::Body>>;
///
/// fn connect(env: &Env, servers: &Servers) -> Etcd {
///     let client = Client::builder(TokioExecutor::new()).http2_only(true).build(Connector::new(env));
///     KvClient::with_origin(client, format!("http://{}", servers.etcd()).parse().unwrap())
/// }
///
/// /// Writes a key. If this fails, the program exits and is restarted.
/// async fn write(env: Env, servers: Servers) -> Result<(), Status> {
///     let request = PutRequest { key: "color".into(), value: "blue".into(), ..Default::default() };
///     connect(&env, &servers).put(request).await.map(drop)
/// }
///
/// anatomy::programs()
///     .program("writer", write)
///     .check("the key exists", |env, servers| async move {
///         let request = RangeRequest { key: "color".into(), ..Default::default() };
///         let response = connect(&env, &servers).range(request).await?.into_inner();
///         assert_eq!(response.kvs[0].value, "blue");
///         Ok::<(), Status>(())
///     })
///     .test();
/// ```
pub fn programs() -> ProgramTest {
    use Fault::*;
    let faults = [Kill, LostAnswer, ServerError, Partition, Pause, ClosedWatch, DelayedWatch];
    // `Programs::allows` leaves out the etcd faults unless the test configures a cluster.
    test(Programs::default(), faults.into_iter().chain(Fault::ETCD).collect())
}

fn run<F>(run: impl Fn(Env, Servers) -> F + Send + Sync + 'static) -> Run
where
    F: Future<Output: Outcome> + Send + 'static,
{
    Arc::new(move |env, servers| {
        let result = run(env, servers);
        Box::pin(async move { result.await.into_result() })
    })
}

impl ProgramTest {
    /// Adds a program to test. It runs on its own machine, which has the same name.
    pub fn program<F>(
        mut self,
        name: impl Into<String>,
        program: impl Fn(Env, Servers) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.case.programs.push(Program { name: name.into(), port: None, run: run(program) });
        self
    }

    /// Adds a program that [listens](crate::listen) on `port`. Other programs find it with [`Servers::server`].
    pub fn server<F>(
        mut self,
        name: impl Into<String>,
        port: u16,
        program: impl Fn(Env, Servers) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        let port = Some(port);
        self.case.programs.push(Program { name: name.into(), port, run: run(program) });
        self
    }

    /// Sets the workload, which acts as the programs' client. The test fails if it returns an error.
    ///
    /// Faults affect its requests to the programs under test, so it must retry as a real client would.
    pub fn workload<F>(
        mut self,
        workload: impl Fn(Env, Servers) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.case.workload = Some(run(workload));
        self
    }

    /// Adds an end-state check, which fails if the function returns an error or panics.
    ///
    /// The checks must pass within [`Test::timeout`], and then keep passing for 30 s.
    pub fn check<F>(
        mut self,
        name: impl Into<String>,
        check: impl Fn(Env, Servers) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output: Outcome> + Send + 'static,
    {
        self.case.checks.push((name.into(), run(check)));
        self
    }

    /// Adds an invariant over the `tracing` events (INFO and above) of the programs, the workload and the checks.
    ///
    /// The function receives its state and each event in order. Every run starts with `S::default()`, and fails
    /// as soon as the function panics or returns an error. [`Event::process`] is the program's name. When a
    /// program ends or is killed, the function receives an event with the message `process exited`.
    ///
    /// ```
    /// use std::collections::BTreeSet;
    ///
    /// let test = anatomy::programs().always("at most one leader", |leaders: &mut BTreeSet<String>, event| {
    ///     match event.message.as_str() {
    ///         "became leader" => leaders.insert(event.process.clone()),
    ///         "stepped down" | "process exited" => leaders.remove(&event.process),
    ///         _ => return,
    ///     };
    ///     assert!(leaders.len() <= 1, "leaders: {leaders:?}");
    /// });
    /// ```
    pub fn always<S: Default + Send + 'static, R: Outcome>(
        mut self,
        name: impl Into<String>,
        invariant: impl Fn(&mut S, &Event) -> R + Send + Sync + 'static,
    ) -> Self {
        let invariant = Arc::new(invariant);
        let create = move || -> monitor::Checker {
            let (invariant, mut state) = (invariant.clone(), S::default());
            Box::new(move |event| invariant(&mut state, event).into_result())
        };
        self.case.invariants.push((name.into(), Arc::new(create)));
        self
    }

    /// Fails a run on the first panic in a program, or in a task spawned by a program or the workload. By default
    /// the run continues, and the summary counts the panics.
    pub fn fail_on_panic(mut self) -> Self {
        self.case.fails_on_panic = true;
        self
    }

    /// Replaces the single etcd member with a cluster, for example `Etcd::members(3).zones(3)`.
    ///
    /// This enables the fault `lost-etcd-leader`, and `lost-etcd-zone` if there are two or more zones. Call it
    /// before you name them in [`Test::faults`]. Both also affect the workload's own etcd requests.
    pub fn etcd(mut self, etcd: Etcd) -> Self {
        self.case.etcd = Some(etcd);
        self
    }
}
