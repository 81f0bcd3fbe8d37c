//! A tonic service and its client.

mod faults;
mod ledger;
mod mesh;
mod searches;
mod timeline;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anatomy_cluster::Sim;
use futures_util::{StreamExt, stream};
use tokio::time::sleep;
use tonic::transport::{Endpoint, Server};
use tonic::{Request, Response, Streaming};

use self::ledger::{Balance, Empty, Entries, Entry, Ledger, LedgerClient, Position, Reply, routes};

const SECOND: Duration = Duration::from_secs(1);

/// The entries survive a restart, like a database.
#[derive(Clone, Default)]
struct Books {
    entries: Arc<Mutex<Vec<Entry>>>,
    is_idempotent: bool,
    /// The client's end of each connection that has had a debit or a read.
    peers: Arc<Mutex<BTreeSet<Option<SocketAddr>>>>,
}

impl Books {
    fn idempotent() -> Self {
        Books { is_idempotent: true, ..Books::default() }
    }

    fn add(&self, entry: Entry) {
        let mut entries = self.entries.lock().unwrap();
        if !(self.is_idempotent && entries.iter().any(|it| it.id == entry.id)) {
            let index = entries.len() as u64;
            entries.push(Entry { index, ..entry });
        }
    }

    fn total(&self) -> i64 {
        self.entries.lock().unwrap().iter().map(|it| it.amount).sum()
    }

    fn start(&self, sim: Sim) {
        let books = self.clone();
        sim.host("ledger", async move |env| {
            let router = Server::builder().add_routes(routes(Arc::new(books.clone())));
            Ok(router.serve_with_shutdown("0.0.0.0:50051".parse()?, env.terminated()).await?)
        });
    }
}

#[tonic::async_trait]
impl Ledger for Books {
    async fn debit(&self, request: Request<Entry>) -> Reply<Balance> {
        self.peers.lock().unwrap().insert(request.remote_addr());
        self.add(request.into_inner());
        Ok(Response::new(Balance { amount: self.total() }))
    }

    async fn read(&self, request: Request<Empty>) -> Reply<Balance> {
        self.peers.lock().unwrap().insert(request.remote_addr());
        Ok(Response::new(Balance { amount: self.total() }))
    }

    async fn follow(&self, request: Request<Position>) -> Reply<Entries> {
        let start = (self.clone(), request.into_inner().index as usize);
        let entries = stream::unfold(start, |(books, index)| async move {
            loop {
                let entry = books.entries.lock().unwrap().get(index).cloned();
                match entry {
                    Some(entry) => return Some((Ok(entry), (books, index + 1))),
                    None => sleep(SECOND / 2).await,
                }
            }
        });
        Ok(Response::new(entries.boxed()))
    }

    async fn import(&self, request: Request<Streaming<Entry>>) -> Reply<Balance> {
        let mut entries = request.into_inner();
        while let Some(entry) = entries.message().await? {
            self.add(entry);
        }
        Ok(Response::new(Balance { amount: self.total() }))
    }
}

fn client(has_keepalive: bool) -> LedgerClient {
    let mut endpoint = Endpoint::from_static("http://ledger:50051").connect_timeout(2 * SECOND);
    if has_keepalive {
        endpoint = endpoint.http2_keep_alive_interval(10 * SECOND).keep_alive_while_idle(true);
    }
    LedgerClient::new(endpoint.connect_lazy())
}

fn entry(id: impl ToString) -> Entry {
    Entry { id: id.to_string(), amount: 1, ..Entry::default() }
}
