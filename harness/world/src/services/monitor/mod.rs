//! The monitor, with the pager.
//!
//! It reads the request counters of the entry services every ten seconds and evaluates the last
//! minute. A service that does not answer has no metrics; then only the external health check shows
//! the outage.
//!
//! | request | answer |
//! |---|---|
//! | `GET /alarms` | the [`Alert`](pager::Alert)s that fire |
//! | `GET /success` | the success ratio of each journey in the last minute |

mod pager;
mod window;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use harness_env::{Env, Lock};
use http::{Method, StatusCode};
use tokio::time::{Instant, sleep_until};

use self::pager::{Change, Pager};
use self::window::Window;
use super::metrics;
use crate::base::http::{Answer, Client, IncomingRequest, listen, serve};
use crate::base::wording::info_with_detail;

#[cfg(test)]
pub use pager::Alert;

/// The scrape interval. Prometheus' default is a minute; ten seconds are common.
const INTERVAL: Duration = Duration::from_secs(10);
/// The timeout of a scrape.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time between a scrape and the evaluation.
const EVALUATION_DELAY: Duration = Duration::from_secs(1);

/// Settings of the monitor.
#[derive(Clone, Debug)]
pub struct MonitorConfig {
    /// The port of `/alarms`.
    pub port: u16,
    /// The programs with `/metrics`: entry services and the health check.
    pub targets: Vec<SocketAddr>,
}

/// Runs until dropped.
///
/// # Errors
/// The port is in use.
pub async fn run(env: Env, config: MonitorConfig) -> Result<(), String> {
    let tasks = env.tasks();
    let client = Client::new(&env);
    let window = Arc::new(Lock::new(Window::default()));
    let pager = Arc::new(Lock::new(Pager::default()));
    let start = Instant::now();
    for target in config.targets {
        tasks.spawn(scrape(client.clone(), target, start, window.clone()));
    }
    let requests = window.clone();
    tasks.spawn(evaluate_alerts(env.clone(), start + EVALUATION_DELAY, window, pager.clone()));
    let listener = listen(&env, config.port).await?;
    let answer = move |incoming: IncomingRequest| {
        std::future::ready(match (incoming.method, incoming.path.as_str()) {
            (Method::GET, "/alarms") => Answer::json(StatusCode::OK, &pager.lock().alerts()),
            (Method::GET, "/success") => {
                let minute = requests.lock().minute(Instant::now());
                Answer::json(StatusCode::OK, &pager::success_ratios(minute))
            }
            _ => Answer::not_found("GET /alarms or /success"),
        })
    };
    serve(&tasks, listener, answer).await;
    Ok(())
}

async fn scrape(client: Client, target: SocketAddr, start: Instant, window: Arc<Lock<Window>>) {
    let mut due = start;
    loop {
        sleep_until(due).await;
        due += INTERVAL;
        let answer = client.get(target, "/metrics", SCRAPE_TIMEOUT).await;
        let Ok(answer) = answer else { continue };
        if answer.status == StatusCode::OK {
            let counts = metrics::parse(&String::from_utf8_lossy(&answer.body));
            let mut window = window.lock();
            window.add(Instant::now(), target, counts);
        }
    }
}

async fn evaluate_alerts(
    env: Env,
    start: Instant,
    window: Arc<Lock<Window>>,
    pager: Arc<Lock<Pager>>,
) {
    let mut due = start;
    loop {
        sleep_until(due).await;
        due += INTERVAL;
        let minute = window.lock().minute(Instant::now());
        let now = env.wall().unix();
        for change in pager.lock().evaluate(now, minute) {
            log_change(&change);
        }
    }
}

fn log_change(change: &Change) {
    let (kind, verb, alert) = match change {
        Change::Fired(alert) => ("alarm.raised", "fires", alert),
        Change::Resolved(alert) => ("alarm.cleared", "resolves", alert),
    };
    let (journey, percent) = (&alert.journey, (alert.success * 100.0).round());
    let detail = format!("{journey}, the cluster served {percent} % in the last minute");
    info_with_detail!(format!("alert {verb}"), detail, kind, journey = %journey, percent);
}
