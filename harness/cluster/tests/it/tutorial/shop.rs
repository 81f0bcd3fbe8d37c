use anatomy_cluster::sim;
use axum::{Router, routing::get};
use tokio::net::TcpListener;

#[test]
fn shop_serves_without_the_control_plane() {
    sim().kubernetes("1.35").nodes(1).mesh("1.0.0").run(async |sim| {
        sim.deploy("shop", 2, async |_| {
            let app = Router::new().route("/", get("hello"));
            Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, app).await?)
        })
        .await?;
        assert_eq!(sim.mesh().get("shop", "/").await?.body(), "hello");
        sim.power_off("control-plane");
        assert_eq!(sim.mesh().get("shop", "/").await?.body(), "hello");
        Ok(())
    });
}
