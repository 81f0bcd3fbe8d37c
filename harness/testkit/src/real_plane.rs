//! The real programs of Kubernetes as parts of a test's cluster.
//!
//! The controllers of a cluster are divided by their names in `--controllers`: the tested program runs some, and the
//! cluster's controller-manager, real or ours, runs the others.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use harness_containers::control_plane::{Binary, Client, Plane, Role, SECURE_PORT};
use harness_env::Env;
use harness_programs::{Crash, Owner};
use harness_sim::World;
use mini_apiserver::current::selection::{Controller, Controllers};

/// The controllers that the cluster keeps in any case: without them, no user can create a pod before the tested
/// program has started.
const KEPT: [&str; 2] = ["serviceaccount-controller", "root-ca-certificate-publisher-controller"];

/// The parts of a cluster that are not ours.
#[derive(Clone, Debug, Default)]
pub(crate) struct RealParts {
    pub apiserver: Option<Binary>,
    pub manager: Option<Binary>,
    pub scheduler: Option<Binary>,
    /// The `--controllers` of the tested program, if it is a controller-manager.
    pub tested_controllers: Option<Vec<String>>,
    pub tests_scheduler: bool,
}

impl RealParts {
    /// Returns the `--controllers` of the cluster's own controller-manager, if a tested one leaves it only some.
    fn remaining(&self) -> Option<Vec<String>> {
        let tested = self.tested_controllers.as_ref()?;
        let has_all = tested.iter().any(|it| it == "*");
        let opposite =
            tested.iter().filter(|it| *it != "*").map(|name| match name.strip_prefix('-') {
                Some(name) if has_all => name.to_owned(),
                Some(_) => "*".to_owned(),
                None => format!("-{name}"),
            });
        let kept = KEPT.into_iter().map(str::to_owned);
        Some(kept.chain(opposite).chain((!has_all).then(|| "*".to_owned())).collect())
    }

    /// Returns the controllers that are ours.
    pub fn own_controllers(&self) -> Controllers {
        if self.manager.is_some() {
            return Controllers::NONE;
        }
        let Some(mut names) = self.remaining() else { return Controllers::ALL };
        names.retain(|name| name.parse::<Controllers>().is_ok());
        names.join(",").parse().expect("each name is known")
    }

    /// Returns whether a real controller binds the volumes, and so needs a storage driver.
    pub fn needs_storage_driver(&self) -> bool {
        !self.own_controllers().has(Controller::VolumeBinder)
    }

    /// Returns the real clients of the apiserver that the cluster starts.
    pub fn clients(&self) -> impl Iterator<Item = Binary> {
        let mut manager = self.manager.clone();
        if let Some((manager, names)) = manager.as_mut().zip(self.remaining()) {
            manager.flags.push(format!("--controllers={}", names.join(",")));
        }
        manager.into_iter().chain(self.scheduler.clone())
    }

    pub fn has_programs(&self) -> bool {
        self.apiserver.is_some() || self.manager.is_some() || self.scheduler.is_some()
    }
}

/// The real programs of one run.
pub(crate) struct RealPlane {
    plane: Arc<Plane>,
    /// The end of a program, which no fault of a test causes.
    pub failure: OnceLock<String>,
    /// Why another run with the same seed can differ.
    pub doubt: OnceLock<String>,
}

impl RealPlane {
    pub fn new(world: World) -> Arc<Self> {
        let (failure, doubt) = Default::default();
        Arc::new(RealPlane { plane: Plane::new(world), failure, doubt })
    }

    /// Returns the role of a client of the apiserver whose plain port is at `server`.
    pub fn client(parts: &RealParts, mut server: SocketAddr, root_certificate: &str) -> Role {
        if parts.apiserver.is_some() {
            server.set_port(SECURE_PORT);
        }
        Role::Client(Client {
            server,
            is_elected: false,
            root_certificate: root_certificate.to_owned(),
        })
    }

    /// Runs a program until it is dropped or fails.
    pub async fn run(self: Arc<Self>, env: Env, binary: Binary, role: Role) -> Result<(), String> {
        let name = binary.component.name();
        let ending = match self.plane.spawn(&env, &binary, &role) {
            Ok((mut program, _tasks)) => program.run(&env, &mut Part { real: &self, name }).await,
            Err(error) => Err(error),
        };
        let end = match ending {
            Ok(ending) => format!("ends with {}{}", ending.exit, ending.log.after_printing()),
            Err(error) => format!("cannot run: {error}"),
        };
        let why = format!("the cluster's {name} {end}");
        self.failure.get_or_init(|| why.clone());
        Err(why)
    }
}

/// One of those programs.
struct Part<'a> {
    real: &'a RealPlane,
    name: &'static str,
}

impl Owner for Part<'_> {
    fn doubt(&mut self, reason: &str) {
        let text = || format!("{} {reason}, and two runs can differ", self.name);
        self.real.doubt.get_or_init(text);
    }

    fn worker_crash(&mut self, crash: Crash) {
        self.real.failure.get_or_init(|| crash.describe(&format!("the cluster's {}", self.name)));
    }
}

#[test]
fn cluster_runs_the_controllers_that_the_tested_program_does_not() {
    let own = |tested: &str| {
        let tested_controllers = Some(tested.split(',').map(str::to_owned).collect());
        RealParts { tested_controllers, ..RealParts::default() }.own_controllers()
    };
    let kept = Controllers::NONE
        .with(Controller::ServiceAccount)
        .with(Controller::RootCertificatePublisher);
    assert_eq!(RealParts::default().own_controllers(), Controllers::ALL);
    assert_eq!(own("job,ttl,serviceaccount,-namespace"), Controllers::ALL.without(Controller::Job));
    assert_eq!(own("*"), kept);
    assert_eq!(own("*,-garbagecollector,-ttl"), kept.with(Controller::GarbageCollector));
}
