//! The etcd cluster of [`ProgramTest::etcd`](super::ProgramTest::etcd): its load balancer and its faults.
//!
//! Clients get one address. The gateway answers their HTTP/2 pings, so they cannot detect a silent member. The
//! balancer therefore closes the connections to a member that loses power, as one with health checks does.

use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::{Env, Lock, Stream};
use harness_sim::World;
use tokio::io::copy_bidirectional;
use tokio::sync::{oneshot, watch};

use crate::Etcd;
use crate::search::{Fault, GATEWAY, Injector};

/// The balancer's port for the first client. Each client has its own, so that clients use different members.
const FIRST_PORT: u16 = 2379;

pub(super) struct EtcdCluster {
    world: World,
    config: Etcd,
    /// Whether each member has power.
    is_up: watch::Sender<Vec<bool>>,
    /// The member that each client uses.
    targets: Lock<Vec<usize>>,
}

impl EtcdCluster {
    /// Starts the balancer. The members are already running.
    pub fn start(world: World, config: Etcd, clients: usize) -> Arc<Self> {
        let members = config.hosts().len();
        let is_up = watch::Sender::new(vec![true; members]);
        let targets = Lock::new((0..clients).map(|it| it % members).collect());
        let cluster = Arc::new(EtcdCluster { world, config, is_up, targets });
        for client in 0..clients {
            let cluster = cluster.clone();
            world.start(GATEWAY, "etcd-balancer", move |env| async move {
                cluster.balance(env, client).await.map_err(|error| error.to_string())
            });
        }
        cluster
    }

    /// Returns the address at which a client reaches etcd.
    pub fn address(&self, client: usize) -> SocketAddr {
        SocketAddr::new(self.world.ip(GATEWAY), FIRST_PORT + client as u16)
    }

    /// Returns the client's member. If that is down, the client moves to the next running one.
    fn target(&self, client: usize) -> Option<usize> {
        let (is_up, mut targets) = (self.is_up.borrow(), self.targets.lock());
        let mut members = (0..is_up.len()).cycle().skip(targets[client]).take(is_up.len());
        targets[client] = members.find(|it| is_up[*it])?;
        Some(targets[client])
    }

    async fn balance(self: Arc<Self>, env: Env, client: usize) -> std::io::Result<()> {
        let (listener, tasks) = (env.listen_port(self.address(client).port()).await?, env.tasks());
        loop {
            let stream = listener.accept().await?;
            if let Some(member) = self.target(client) {
                tasks.spawn(self.clone().relay(env.clone(), stream, member));
            }
        }
    }

    async fn relay(self: Arc<Self>, env: Env, mut client: Box<dyn Stream>, member: usize) {
        let (mut is_up, address) =
            (self.is_up.subscribe(), self.config.endpoints(self.world)[member]);
        let copy =
            async { copy_bidirectional(&mut client, &mut env.connect(address).await?).await };
        tokio::select! {
            biased;
            _ = is_up.wait_for(|is_up| !is_up[member]) => {}
            _ = copy => {}
        }
    }

    /// Injects an etcd fault at a request of `client`. Returns the machines that lose power.
    pub async fn inject(
        self: &Arc<Self>,
        fault: Fault,
        client: usize,
        injector: &Injector,
    ) -> Vec<String> {
        let hosts = self.config.hosts();
        let mut members = match fault {
            Fault::LostEtcdLeader => Vec::from_iter(self.leader().await),
            Fault::LostEtcdZone => {
                let zone = self.target(client).map(|member| &hosts[member].1);
                (0..hosts.len()).filter(|it| Some(&hosts[*it].1) == zone).collect()
            }
            _ => Vec::new(),
        };
        members.retain(|it| self.is_up.borrow()[*it]);
        for &member in &members {
            let (cluster, machine) = (self.clone(), hosts[member].0.clone());
            self.world.power_off(&machine);
            self.is_up.send_modify(|is_up| is_up[member] = false);
            injector.after(fault.duration().expect("etcd faults end"), move || {
                cluster.world.power_on(&machine);
                cluster.config.start_member(cluster.world, member);
                cluster.is_up.send_modify(|is_up| is_up[member] = true);
            });
        }
        members.into_iter().map(|it| hosts[it].0.clone()).collect()
    }

    async fn leader(&self) -> Option<usize> {
        let (world, config, (sender, leader)) =
            (self.world, self.config.clone(), oneshot::channel());
        world.start(GATEWAY, "etcd-probe", move |env| async move {
            _ = sender.send(config.leader(&env, world).await);
            Ok(())
        });
        leader.await.ok()?
    }
}
