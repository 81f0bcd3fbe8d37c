//! A gateway route from a program or the workload to a server. It records each call for the timeline.

use std::net::SocketAddr;
use std::sync::Arc;

use harness_env::Lock;
use harness_env::host::BoxFuture;
use harness_sim::World;
use http::{Response, StatusCode, request};

use super::call::{Call, Calls};
use super::etcd_cluster::EtcdCluster;
use crate::search::{Body, Described, Exchange, Http, Injector, Message, Part, Protocol};

pub(super) struct Upstream {
    pub world: World,
    pub http: Http,
    /// The index of the calling program. `None` for the workload.
    pub client: Option<usize>,
    pub calls: Arc<Lock<Calls>>,
    pub etcd: Option<Arc<EtcdCluster>>,
}

impl Upstream {
    fn update(&self, index: usize, update: impl FnOnce(&mut Call)) {
        update(self.calls.lock().entry(index).or_insert_with(|| Call::new(self.client)));
    }
}

impl Protocol for Upstream {
    fn observe(&self, index: usize, part: Part<'_>) {
        self.update(index, |call| call.add(self.world.now(), part));
    }

    fn interfere<'a>(&'a self, exchange: Exchange<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Exchange { fault, replica, injector, effect, answer, .. } = exchange;
            let (Some(etcd), None) = (&self.etcd, answer) else { return };
            let machines = etcd.inject(fault, replica, injector).await;
            if !machines.is_empty() {
                effect.record(true);
                let loss = (self.world.now(), machines);
                self.update(effect.index, |call| call.power_loss = Some(loss));
            }
        })
    }

    fn reads_bodies(&self) -> bool {
        self.http.reads_bodies()
    }

    fn describe(&self, head: &mut request::Parts, body: &[u8]) -> Described {
        self.http.describe(head, body)
    }

    fn server(&self, head: &mut request::Parts, injector: &Injector) -> SocketAddr {
        self.http.server(head, injector)
    }

    fn error(&self, head: &request::Parts, status: StatusCode) -> Response<Body> {
        self.http.error(head, status)
    }

    fn message_length(&self, data: &[u8]) -> Option<usize> {
        self.http.message_length(data)
    }

    fn describe_message(&self, object: &str, number: usize, message: &[u8]) -> Option<Message> {
        self.http.describe_message(object, number, message)
    }
}
