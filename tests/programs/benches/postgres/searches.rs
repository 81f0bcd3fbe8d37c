//! Measures the search of the service tutorial with warm and cold starts, for a Rust and a Python service.

use std::error::Error;
use std::process::Command;
use std::time::Duration;

use anatomy_cluster::{Chaos, Postgres, Program, Result, Sim, sim};
use axum::extract::Path;
use axum::http::StatusCode;
use axum::{Router, routing::put};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::connect;
use crate::cpu::CpuClock;

/// Makes this binary search one service.
const SERVICE_VARIABLE: &str = "BENCH_SERVICE";
const SCHEMA: &str = "create table orders (id text primary key);
                      create table stock (count integer not null);
                      insert into stock values (10)";
const PATIENCE: Duration = Duration::from_mins(5);
const PYTHON_IMPORTS: &str = "import fastapi, psycopg2, sqlalchemy, uvicorn";

/// Each search gets a process, so that it has its own setting.
pub fn compare() {
    let python = Command::new("python3").args(["-c", PYTHON_IMPORTS]).output();
    let has_python = python.is_ok_and(|output| output.status.success());
    for service in ["Rust", "Python"] {
        if service == "Python" && !has_python {
            println!("skipped the Python service, because `python3 -c '{PYTHON_IMPORTS}'` fails");
            continue;
        }
        let [cold, warm] = ["off", "on"].map(|setting| runs_per_cpu_minute(service, setting));
        let ratio = warm / cold;
        println!(
            "{service}: {cold:.0} cold and {warm:.0} warm runs per CPU minute ({ratio:.2} times)"
        );
    }
}

fn runs_per_cpu_minute(service: &str, setting: &str) -> f64 {
    let clock = CpuClock::start();
    let mut search = Command::new(std::env::current_exe().unwrap());
    let output =
        search.env(SERVICE_VARIABLE, service).env("ANATOMY_WARM", setting).output().unwrap();
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    let runs: f64 =
        String::from_utf8_lossy(&output.stdout).trim().parse().expect("the search passes");
    runs * 60.0 / clock.elapsed().as_secs_f64()
}

/// Prints the number of runs. Returns false if this process is not meant to search.
pub fn search_if_requested() -> bool {
    let api = match std::env::var(SERVICE_VARIABLE).as_deref() {
        Ok("Rust") => Program::function(shop),
        Ok(_) => Program::new("python3").args(["-c", include_str!("shop.py")]),
        Err(_) => return false,
    };
    let search = move || sim().search(async |sim| order_reserves_one_item(sim, &api).await).runs;
    // A search forks its runs only from a `#[test]`, which it recognises by the name of its thread.
    let thread = std::thread::Builder::new().name("search".to_owned()).spawn(search).unwrap();
    // In the search's worker, the thread ends by unwinding.
    if let Ok(runs) = thread.join() {
        println!("{runs}");
    }
    true
}

async fn order_reserves_one_item(sim: Sim, api: &Program) -> Result {
    let postgres = Postgres::new().set("idle_in_transaction_session_timeout", "30s").sql(SCHEMA);
    let url = postgres.url("db");
    sim.program("db", postgres).await;
    sim.program("api", api.clone().env("DATABASE_URL", &url)).await;
    sim.chaos(["db", "api"], Chaos::ANY);
    sim.eventually(PATIENCE, async || timeout(Duration::from_secs(5), order()).await?).await?;
    sim.heal();
    let db = sim.eventually(PATIENCE, async || connect(&url).await).await?;
    assert_eq!(db.query_one("select count from stock", &[]).await?.get::<_, i32>(0), 9);
    Ok(())
}

async fn order() -> Result {
    let mut stream = TcpStream::connect("api:8080").await?;
    stream.write_all(b"PUT /orders/a HTTP/1.1\r\nHost: api\r\nConnection: close\r\n\r\n").await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    if response.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(response.into()) }
}

#[tokio::main]
async fn shop() -> std::result::Result<(), Box<dyn Error>> {
    let order = async |Path(id): Path<String>| match place_order(&id).await {
        Ok(()) => StatusCode::OK,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    let app = Router::new().route("/orders/{id}", put(order));
    Ok(axum::serve(TcpListener::bind("0.0.0.0:8080").await?, app).await?)
}

async fn place_order(id: &str) -> Result {
    let mut client = connect(&std::env::var("DATABASE_URL")?).await?;
    let db = client.transaction().await?;
    if db.execute("insert into orders values ($1) on conflict do nothing", &[&id]).await? == 1 {
        db.execute("update stock set count = count - 1", &[]).await?;
    }
    Ok(db.commit().await?)
}
