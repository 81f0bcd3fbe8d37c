//! Runs programs with their own addresses in the simulator.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use harness_sim::{Config, MachineSpec, Process, World};
use harness_vtime::{Child, Directory, Event, Exit, Interface, Launch, Network, Record};
use tokio::time::timeout;

use crate::driver::at;

/// The pods on the machines `a` and `b`, and an address that leads to the second.
pub const A: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 1);
pub const B: Ipv4Addr = Ipv4Addr::new(10, 2, 0, 1);
pub const SERVICE: Ipv4Addr = Ipv4Addr::new(10, 96, 0, 80);
const IDLE: Duration = Duration::from_hours(30 * 24);

#[derive(Default)]
pub struct Names(pub Lock<BTreeMap<String, Vec<Record>>>);

impl Directory for Names {
    fn resolve(&self, name: &str) -> Vec<Record> {
        self.0.lock().get(name).cloned().unwrap_or_default()
    }

    fn route(&self, _: Ipv4Addr, to: SocketAddr) -> Option<SocketAddr> {
        match (to.ip() == SERVICE, to.port()) {
            (true, 80) => Some((B, 8080).into()),
            (true, _) => None,
            (false, _) => Some(to),
        }
    }
}

#[derive(Clone)]
pub struct Cluster {
    pub world: World,
    pub names: Arc<Names>,
    pub network: Network,
    pub interfaces: Arc<Lock<BTreeMap<Ipv4Addr, Interface>>>,
    /// Each line of all programs, with the whole seconds at which it was written.
    lines: Arc<Lock<Vec<(u64, String)>>>,
}

/// Returns the lines of all programs when `director` has ended.
pub fn simulate<F: Future<Output = ()> + 'static>(
    director: impl FnOnce(Cluster) -> F + Send + 'static,
) -> Vec<(u64, String)> {
    let machine = |name, ip: Ipv4Addr| MachineSpec::new(name).pod_ips([IpAddr::from(ip)]);
    let config = Config::new(1).machine(machine("a", A)).machine(machine("b", B));
    let report = harness_sim::run(config, |world| async move {
        let names = Arc::<Names>::default();
        let (network, interfaces) = (Network::new(names.clone()), Arc::default());
        let cluster = Cluster { world, names, network, interfaces, lines: Arc::default() };
        director(cluster.clone()).await;
        cluster.interfaces.lock().clear();
        std::mem::take(&mut *cluster.lines.lock())
    });
    report.result
}

impl Cluster {
    /// Starts a program in a pod. It is a simulated process beside that of the pod.
    pub async fn start(&self, ip: Ipv4Addr, mut launch: Launch) -> Process {
        let machine = if ip == A { "a" } else { "b" };
        if !self.interfaces.lock().contains_key(&ip) {
            let (this, (sender, attached)) = (self.clone(), tokio::sync::oneshot::channel());
            self.world.start_at(machine, "pod", ip.into(), move |env| async move {
                let _ = sender.send(this.network.attach(&env));
                std::future::pending().await
            });
            let interface = attached.await.unwrap();
            self.interfaces.lock().insert(ip, interface);
        }
        launch.own_address();
        let (this, mut child) = (self.clone(), launch.spawn().unwrap());
        child.join(&self.interfaces.lock()[&ip]);
        self.world.start(machine, "program", |env| this.drive(env, child))
    }

    /// Runs a program to its end, which has to be a success.
    pub async fn run(&self, ip: Ipv4Addr, launch: Launch) {
        let exit = self.start(ip, launch).await.exited().await;
        assert_eq!(exit, harness_sim::Exit::Returned(Ok(())), "{:#?}", self.lines.lock());
    }

    async fn drive(self, _: Env, mut child: Child) -> Result<(), String> {
        loop {
            let now = self.world.now();
            let rest = child.advance(at(now)).map_err(|error| error.to_string())?;
            for event in rest.events {
                let Event::Line(line) = event else { panic!("{event:?}") };
                self.lines.lock().push((now.as_secs(), line));
            }
            match rest.exit {
                Some(Exit::Status(0)) => return Ok(()),
                Some(exit) => return Err(exit.to_string()),
                None => {}
            }
            let wait = rest.deadline.map_or(IDLE, |deadline| deadline - now);
            if timeout(wait, child.woken()).await.is_err() && rest.deadline.is_none() {
                return Err("it waits for ever".to_owned());
            }
        }
    }
}
