//! One run of a function as a container.

use std::future::{pending, ready};
use std::time::Duration;

use futures_util::FutureExt;
use harness_env::host::BoxFuture;
use harness_sim::{Exit, Process};
use mini_apiserver::kubelet::engine::{Execution, Instance, Log};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::sleep;

use super::cluster::Exec;
use crate::faults::process::{Stopper, request_stop};
use crate::state::report::fail_as_inconclusive;
use crate::state::world;

/// The exit code after `SIGKILL`.
const KILLED: i64 = 137;

pub(super) struct Container {
    pub process: Process,
    pub exec: Option<Exec>,
}

impl Instance for Container {
    fn exited(&self) -> BoxFuture<'static, i64> {
        let process = self.process.clone();
        Box::pin(async move {
            match process.exited().await {
                Exit::Returned(result) => result.is_err().into(),
                _ => KILLED,
            }
        })
    }

    /// A function has no other commands, but `sleep` is the usual `preStop` hook.
    fn answer(&self, name: &str, action: &Value) -> Option<BoxFuture<'static, Result<(), String>>> {
        let words = action["exec"]["command"].as_array()?.iter().filter_map(Value::as_str);
        let words = Vec::from_iter(words.map(str::to_owned));
        let command = words.join(" ");
        Some(match (sleep_time(&command), self.exec) {
            (Some(time), _) => sleep(time).map(Ok).boxed(),
            (None, Some(exec)) => exec(self.process.id, words),
            (None, None) => {
                fail_as_inconclusive(&format!(
                    "a function cannot run the {name} command `{command}`. Remove it, use `httpGet` or \
                     `tcpSocket`, or run the container with `sim.program_image`"
                ));
                pending().boxed()
            }
        })
    }

    fn terminate(&self) {
        request_stop(&self.process, Stopper::Kubelet);
    }

    fn kill(&self) {
        world().kill(&self.process);
    }

    fn message(&self) -> String {
        match self.process.exit() {
            Some(Exit::Returned(Err(message))) => message,
            _ => String::new(),
        }
    }

    fn log(&self) -> watch::Receiver<Log> {
        watch::Sender::default().subscribe()
    }

    fn exec(&self, _: Vec<String>, _: bool) -> BoxFuture<'static, Result<Execution, String>> {
        Box::pin(ready(Err("a function has no commands".to_owned())))
    }
}

fn sleep_time(command: &str) -> Option<Duration> {
    let words = Vec::from_iter(command.split_whitespace().filter_map(|it| it.rsplit('/').next()));
    let (["sleep", seconds] | ["sh" | "bash", "-c", "sleep", seconds]) = words[..] else {
        return None;
    };
    Duration::try_from_secs_f64(seconds.trim_end_matches('s').parse().ok()?).ok()
}

#[test]
fn only_plain_sleep_commands_are_understood() {
    assert_eq!(sleep_time("sleep 5"), Some(Duration::from_secs(5)));
    assert_eq!(sleep_time("/bin/sh -c /bin/sleep 0.5s"), Some(Duration::from_millis(500)));
    for command in ["", "sleep", "sleep -1", "sleep infinity", "sh -c sleep 5; nginx -s quit"] {
        assert_eq!(sleep_time(command), None, "{command}");
    }
}
