//! gRPC through the mesh.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use anatomy_cluster::{Result, sim};
use tonic::Code;
use tonic::transport::{Endpoint, Server};

use super::{Books, Empty, LedgerClient, Position, entry, routes};

async fn through_mesh(service: &str) -> Result<LedgerClient> {
    let origin = format!("http://{service}").parse()?;
    Ok(LedgerClient::new(Endpoint::from_static("http://mesh:4140").origin(origin).connect().await?))
}

#[test]
fn mesh_balances_the_calls_of_one_connection_and_carries_streams() {
    sim().nodes(1).mesh("1.0.0").run(async |sim| {
        let (shared, pods) = (Books::default(), Rc::new(RefCell::new(Vec::new())));
        let (entries, started) = (shared.entries.clone(), pods.clone());
        sim.deploy("ledger", 2, async move |_| {
            let books = Books { entries: entries.clone(), ..Books::default() };
            started.borrow_mut().push(books.clone());
            let router = Server::builder().add_routes(routes(Arc::new(books)));
            Ok(router.serve("0.0.0.0:80".parse()?).await?)
        })
        .await?;
        let mut ledger = through_mesh("ledger").await?;
        let mut followed = ledger.follow(Position { index: 0 }).await?.into_inner();
        for _ in 0..20 {
            ledger.read(Empty {}).await?;
        }
        let connections = |books: &Books| books.peers.lock().unwrap().len();
        assert_eq!(Vec::from_iter(pods.borrow().iter().map(connections)), [1, 1]);
        assert_eq!(ledger.import(vec![entry("a"), entry("b")]).await?.get_ref().amount, 2);
        for id in ["a", "b"] {
            assert_eq!(followed.message().await?.expect("an entry").id, id);
        }
        let status = through_mesh("nobody").await?.read(Empty {}).await.unwrap_err();
        assert_eq!(status.code(), Code::Unavailable);
        assert!(status.message().starts_with("No hosts are available for /svc/nobody"), "{status}");
        Ok(())
    });
}
