//! The benchmark in `sim()`, on the sockets of `Env` and on `tokio::net`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anatomy::sim::{Env, Result, sim};
use anatomy_tests::rpc::{Exec, Service, connect, serve};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::Load;
use crate::clock::Measured;
use crate::load::{PORT, assert_received, follow, lead, lead_from};

#[derive(Clone, Copy)]
pub enum Sockets {
    Env,
    Tokio,
}

pub fn run(n: usize, load: Load, budget: Duration, sockets: Sockets) -> Measured {
    let year = Duration::from_hours(365 * 24);
    let run = sim().max_hosts(n).time_limit(year).run(async |sim| {
        let service = Service::default();
        for i in 1..n {
            let service = service.clone();
            sim.host(&format!("m{i}"), async move |env| match sockets {
                Sockets::Env => Ok(follow(env, service.clone()).await?),
                Sockets::Tokio => follow_on_tokio(env, &service).await,
            });
        }
        let followers = Vec::from_iter((1..n).map(|i| (sim.ip(&format!("m{i}")), PORT).into()));
        let (ready, mut is_ready) = watch::channel(false);
        let ready = Arc::new(ready);
        sim.host("m0", async move |env| match sockets {
            Sockets::Env => Ok(lead_from(env, followers.clone(), load, ready.clone()).await?),
            Sockets::Tokio => lead_on_tokio(env, &followers, load, &ready).await,
        });
        is_ready.wait_for(|ready| *ready).await?;
        let measured = Measured::while_sleeping(budget).await;
        assert_received(&service.counters, n, load, measured.simulated);
        Ok(measured)
    });
    run.value
}

async fn follow_on_tokio(env: Env, service: &Service) -> Result {
    let tasks = env.tasks();
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tasks.spawn(serve(stream, Exec::Tasks(tasks.executor()), service.clone()));
    }
}

async fn lead_on_tokio(
    env: Env,
    followers: &[SocketAddr],
    load: Load,
    ready: &watch::Sender<bool>,
) -> Result {
    let tasks = env.tasks();
    let mut channels = Vec::new();
    for address in followers {
        let stream = TcpStream::connect(address).await?;
        channels.push(connect(stream, Exec::Tasks(tasks.executor())).await?);
    }
    Ok(lead(channels, load, ready).await?)
}
