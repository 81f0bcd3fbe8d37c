use anatomy_cluster::{listen, sim};
use axum::{Router, routing::get};

#[test]
fn shop_serves_without_the_control_plane() {
    sim().kubernetes("1.35").nodes(1).mesh("1.0.0").run(async |sim| {
        sim.deploy("shop", 2, async |env| {
            let app = Router::new().route("/", get("hello"));
            Ok(axum::serve(listen(&env, 80).await?, app).await?)
        })
        .await?;
        assert_eq!(sim.mesh().get("shop", "/").await?.body(), "hello");
        sim.power_off("control-plane");
        assert_eq!(sim.mesh().get("shop", "/").await?.body(), "hello");
        Ok(())
    });
}
