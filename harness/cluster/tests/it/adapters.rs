//! Stock crates work without glue.

use anatomy_cluster::etcd::proto::kv_client::KvClient;
use anatomy_cluster::etcd::proto::{PutRequest, RangeRequest};
use anatomy_cluster::{channel, connect, kube_client, listen, sim};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Node;
use tonic::transport::{Channel, Endpoint, Server};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use crate::{ping, secs, server};

#[test]
fn tonic_client_reconnects_to_a_restarted_server() {
    sim().run(async |sim| {
        sim.host("api", async |env| {
            let (_reporter, service) = tonic_health::server::health_reporter();
            Ok(Server::builder().serve_with_incoming(service, listen(&env, 50051).await?).await?)
        });
        let mut client = HealthClient::new(channel(&sim.env(), "api:50051"));
        client.check(HealthCheckRequest::default()).await?;
        sim.kill("api");
        assert!(client.check(HealthCheckRequest::default()).await.is_err());
        sim.restart("api");
        client.check(HealthCheckRequest::default()).await?;
        Ok(())
    });
}

#[test]
fn kube_lists_the_nodes() {
    sim().nodes(2).run(async |sim| {
        let nodes = kube::Api::<Node>::all(kube_client(&sim.env()));
        assert_eq!(nodes.list(&Default::default()).await?.items.len(), 2);
        Ok(())
    });
}

#[test]
fn addresses_are_accepted_in_their_usual_forms() {
    sim().run(async |sim| {
        sim.host("web", server);
        let ip = sim.client("web", async |env| Ok(env.ip().to_string())).await?;
        for host in ["web", "WEB", "web.", &ip] {
            ping(&sim.env(), host).await?;
        }
        sim.client("web", async |env| ping(&env, "localhost").await).await?;
        assert!(connect(&sim.env(), "web").await.unwrap_err().to_string().contains("HOST:PORT"));
        assert!(sim.get("web/").await.unwrap_err().message().contains("http://HOST"));
        Ok(())
    });
}

fn turmoil_client(address: &'static str) -> KvClient<Channel> {
    let connector = tower::service_fn(move |_| async move {
        turmoil::net::TcpStream::connect(address).await.map(TokioIo::new)
    });
    KvClient::new(Endpoint::from_static("http://etcd").connect_with_connector_lazy(connector))
}

#[test]
fn etcd_in_a_turmoil_simulation_keeps_its_data_over_a_crash() -> turmoil::Result {
    let members = ["etcd-1", "etcd-2", "etcd-3"];
    let mut sim = turmoil::Builder::new().rng_seed(1).simulation_duration(secs(60)).build();
    anatomy_cluster::turmoil::add_etcd(&mut sim, members);
    sim.client("writer", async {
        tokio::time::sleep(secs(3)).await;
        turmoil_client("etcd-1:2379")
            .put(PutRequest { key: "k".into(), ..Default::default() })
            .await?;
        Ok(())
    });
    sim.run()?;
    members.into_iter().for_each(|member| sim.crash(member));
    members[1..].iter().for_each(|member| sim.bounce(*member));
    sim.client("reader", async {
        tokio::time::sleep(secs(5)).await;
        let request = RangeRequest { key: "k".into(), ..Default::default() };
        assert_eq!(turmoil_client("etcd-2:2379").range(request).await?.get_ref().count, 1);
        Ok(())
    });
    sim.run()
}
