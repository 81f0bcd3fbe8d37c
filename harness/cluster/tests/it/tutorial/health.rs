use std::time::Duration;

use anatomy_cluster::{Chaos, sim};
use tonic::transport::{Endpoint, Server};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

async fn check() -> anatomy_cluster::Result {
    let mut client = HealthClient::new(Endpoint::from_static("http://api:50051").connect_lazy());
    loop {
        match client.check(HealthCheckRequest::default()).await {
            Err(status) if status.code() == tonic::Code::Unavailable => {}
            result => return Ok(result.map(drop)?),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[test]
#[should_panic = "send GOAWAY before the 1st message to api from shop in grpc.health.v1.Health/Check"]
fn call_survives_the_end_of_its_connection() {
    sim().search(async |sim| {
        sim.host("api", async |_| {
            let (_reporter, service) = tonic_health::server::health_reporter();
            Ok(Server::builder().serve("0.0.0.0:50051".parse()?, service).await?)
        });
        sim.chaos("api", &[Chaos::GoAway, Chaos::HttpError]);
        sim.client("shop", async |_| check().await).await
    });
}
