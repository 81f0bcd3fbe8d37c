//! The services in Rust, and the tests that call a service.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use anatomy_cluster::{Program, Result, Sim};
use axum::extract::State;
use tokio::time::timeout;

use super::{VIOLATION, is_fixed, without_restarts};
use crate::secs;

/// Answers HTTP requests, with a thread for each. The handler gets the path.
pub fn serve(handler: fn(&str) -> io::Result<String>) -> io::Result<()> {
    for mut peer in TcpListener::bind("0.0.0.0:80")?.incoming().flatten() {
        std::thread::spawn(move || {
            let lines = Vec::from_iter(
                BufReader::new(&peer).lines().map_while(|it| it.ok().filter(|it| !it.is_empty())),
            );
            let Some(path) = lines.first().and_then(|line| line.split(' ').nth(1)) else { return };
            if let Ok(body) = handler(path) {
                _ = peer.write_all(
                    format!("HTTP/1.0 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len())
                        .as_bytes(),
                );
            }
        });
    }
    Ok(())
}

pub async fn get(sim: Sim, path: &str) -> Result<String> {
    Ok(timeout(secs(5), sim.get(&format!("http://api{path}"))).await??.into_body())
}

/// Three clients request some paths under chaos. Returns those that got a reply, with it.
pub async fn replies(
    sim: Sim,
    program: Program,
    paths: &[&'static str],
) -> Vec<(&'static str, String)> {
    sim.program("api", program).await;
    sim.chaos("api", &without_restarts());
    let replies = RefCell::new(Vec::new());
    let call = async |path: &&'static str| {
        get(sim, path).await.inspect(|it| replies.borrow_mut().push((*path, it.clone())))
    };
    drop(sim.workload(3, paths.iter().copied(), call).await);
    replies.into_inner()
}

/// A seat is seen free under one lock, and taken under the next.
pub fn booking() -> io::Result<()> {
    static SEATS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    serve(|seat| {
        if SEATS.lock().unwrap().contains(seat) {
            return Ok("taken".into());
        }
        let is_new = SEATS.lock().unwrap().insert(seat.to_owned());
        Ok(if is_new || !is_fixed() { "booked" } else { "taken" }.into())
    })
}

pub async fn seats_are_booked_once(sim: Sim, program: Program) -> Result {
    let mut booked = BTreeSet::new();
    for (seat, reply) in replies(sim, program, &["/aisle", "/window"].repeat(4)).await {
        assert!(reply != "booked" || booked.insert(seat), "{VIOLATION} a seat was booked twice");
    }
    Ok(())
}

/// A handler reads and writes a counter under two locks, without an `await` in between.
#[tokio::main]
pub async fn counter() -> io::Result<()> {
    async fn count(State(counter): State<Arc<Mutex<u32>>>) -> String {
        let seen = *counter.lock().unwrap();
        let mut counter = counter.lock().unwrap();
        *counter = if is_fixed() { *counter } else { seen } + 1;
        counter.to_string()
    }
    let routes = axum::Router::new().fallback(count).with_state(Arc::default());
    axum::serve(tokio::net::TcpListener::bind("0.0.0.0:80").await?, routes).await
}

pub async fn each_count_is_new(sim: Sim, program: Program) -> Result {
    let mut seen = BTreeSet::new();
    for (_, count) in replies(sim, program, &["/"; 9]).await {
        assert!(seen.insert(count), "{VIOLATION} two requests got the same number");
    }
    Ok(())
}

pub async fn user_keeps_a_session(sim: Sim, program: Program) -> Result {
    let mut sessions = BTreeMap::new();
    for (user, session) in replies(sim, program, &["/ann", "/bob"].repeat(4)).await {
        assert!(
            *sessions.entry(user).or_insert(session.clone()) == session,
            "{VIOLATION} a user has two sessions"
        );
    }
    Ok(())
}
