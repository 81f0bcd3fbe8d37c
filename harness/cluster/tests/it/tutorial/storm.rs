use std::sync::Arc;
use std::time::Duration;

use anatomy_cluster::{Chaos, Env, Result, Sim, Study, listen, sim};
use axum::{Router, routing::get};
use futures_util::future::join_all;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Serves four requests a second, one after the other, even if their clients have left.
async fn shop(env: Env) -> Result {
    let worker = Arc::new(Mutex::new(()));
    let handler = async move || {
        let work = tokio::spawn(async move {
            let _turn = worker.lock().await;
            sleep(SECOND / 4).await;
        });
        _ = work.await;
    };
    let app = Router::new().route("/", get(handler));
    Ok(axum::serve(listen(&env, 80).await?, app).await?)
}

/// Returns the number of customers that were not served.
async fn rush_hour(sim: Sim) -> Result<usize> {
    let (load, attempts): (u32, u32) = (sim.level("load"), sim.level("attempts"));
    let customer = async |number| {
        sleep(number * SECOND / load).await;
        for _ in 0..attempts {
            if let Ok(Ok(_)) = timeout(SECOND, sim.get("http://shop")).await {
                return true;
            }
        }
        false
    };
    sim.host("shop", shop);
    let chaos = sim.chaos("shop", &[Chaos::Pause]);
    let end_chaos = async {
        sleep(8 * SECOND).await;
        chaos.end();
    };
    let (served, ()) = tokio::join!(join_all((0..50 * load).map(customer)), end_chaos);
    match served.last() {
        Some(true) => Ok(served.iter().filter(|is_served| !**is_served).count()),
        _ => Err("the shop has not recovered".into()),
    }
}

fn study() -> Study {
    sim().budget(30).study().parameter("load", [1_u32, 3]).parameter("attempts", [1_u32, 3])
}

#[test]
#[ignore = "slow"]
fn retries_keep_a_busy_shop_down() {
    insta::assert_snapshot!(study().sweep(0..20, rush_hour), @r"
    load  attempts  failures          value
    1     1         ≤ 16.2 % (0/20)   5 (1 to 8)
    1     3         ≤ 16.2 % (0/20)   4 (0 to 9)
    3     1         ≤ 16.2 % (0/20)   19 (2 to 28)
    3     3         ≥ 83.8 % (20/20)  -
    ");
}

#[test]
#[ignore = "slow"]
fn storm_needs_load_retries_and_a_pause() {
    insta::assert_snapshot!(study().cut_sets(rush_hour), @r"
    {load=3, attempts=3, pause shop}
    no other set has failed in a sample of the schedules with up to 3 faults
    ");
}
