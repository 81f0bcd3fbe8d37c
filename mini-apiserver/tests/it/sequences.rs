//! Compares our controllers with those of Kubernetes on sequences of steps.
//!
//! Each file in `tests/sequences/` has sequences, and below each step the objects that differ after it
//! once the controllers of Kubernetes are at rest; [`script`] describes the format. A run waits after each
//! step until it sees these objects. The test plays scheduler and kubelet. All sequences run at once,
//! each in its namespace.
//!
//! The objects do not show whether the informers of Kubernetes have seen a step. On a busy machine the next one can
//! overtake it: a claim is bound before its class is known, or an owner is deleted before the garbage collector knows its
//! dependents. So the sequences that differ there run again in a new cluster, with a rest after each step.
//!
//! `SEQUENCES=TEXT` selects those whose name contains the text. `SEQUENCES_RECORD=1` lets the test with
//! Kubernetes rewrite their results.

mod run;
mod script;
mod snapshot;

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use harness_env::local::LocalNet;
use mini_apiserver::cluster::Description;
use mini_apiserver::current::selection::Controllers;
use mini_apiserver::rest_client::{Client, Identity};
use mini_apiserver::{housekeeping, workloads};

use crate::launch::spawn;
use crate::upstream::{Options, Upstream};
use run::{Api, Run, add_nodes};
use script::{Script, Sequence};

/// The nodes send no heartbeats.
const CONTROLLERS: &str = "*,-node-lifecycle-controller,-taint-eviction-controller";

fn selected(scripts: &mut [Script]) -> Vec<&mut Sequence> {
    let only = std::env::var("SEQUENCES").unwrap_or_default();
    let all = scripts.iter_mut().flat_map(|script| &mut script.sequences);
    let selected: Vec<_> = all.filter(|sequence| sequence.name.contains(&only)).collect();
    assert!(!selected.is_empty(), "no sequence has {only:?} in its name");
    selected
}

fn report(results: Vec<Result<(), String>>) -> Result<(), String> {
    let count = results.len();
    let failures: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    match failures.len() {
        0 => Ok(()),
        failed => Err(format!("{failed} of {count} differ:\n\n{}", failures.join("\n"))),
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn controllers_leave_the_recorded_objects_after_each_step() {
    let address = SocketAddr::from(([127, 0, 0, 1], 8080));
    let env = LocalNet::default().env("master", address.ip(), None);
    let tasks = env.tasks();
    let mut programs = Vec::new();
    for program in Description::new(address).apiserver_alone().programs() {
        programs.push(spawn(&tasks, env.clone(), program));
        // A connection without a listener would leave the network in memory.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let user = Identity::User("system:kube-controller-manager".into());
    let client = Client::new(&env, "kube-controller-manager", address, user);
    let set: Controllers = CONTROLLERS.parse().expect("known names");
    let config = housekeeping::Config::new(address);
    let controllers = async {
        tokio::join!(
            workloads::run_selected(env.clone(), client.clone(), set),
            housekeeping::run_selected(env.clone(), config, set, |_| client.clone()),
        )
    };
    let mut scripts = Script::read_all();
    let sequences = async {
        let api =
            || Api::Ours(Client::new(&env, "test", address, Identity::User("admin".into())).into());
        add_nodes(&mut api()).await;
        // Virtual time costs nothing, so each state also has to last.
        let runs = selected(&mut scripts).into_iter();
        join_all(runs.map(|it| Run::new(api(), it).compare(Duration::from_secs(3)))).await
    };
    tokio::select! {
        biased;
        results = sequences => report(results).unwrap_or_else(|why| panic!("{why}")),
        _ = controllers => {}
    }
}

#[test]
#[ignore = "slow"]
fn kubernetes_leaves_the_recorded_objects_after_each_step() {
    let flags = [
        &format!("--controllers={CONTROLLERS}"),
        "--kube-api-qps=500",
        "--kube-api-burst=1000",
        "--pvclaimbinder-sync-period=3s",
    ];
    let options = Options { controller_manager: Some(&flags), ..Options::default() };

    fn block_on<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.expect("a runtime").block_on(future)
    }
    let is_recording = std::env::var_os("SEQUENCES_RECORD").is_some();
    let mut scripts = Script::read_all();
    let mut open = selected(&mut scripts);
    Upstream::attempt(options, |upstream, failed| {
        let api = || Api::Upstream(Box::new(upstream.client()));
        block_on(add_nodes(&mut api()));
        let results: Vec<_> = std::thread::scope(|scope| {
            let runs = open.iter_mut().map(|sequence| Run::new(api(), sequence));
            let threads = Vec::from_iter(runs.map(|run| {
                scope.spawn(move || match is_recording {
                    true => block_on(run.record()),
                    false => block_on(run.compare(failed * Duration::from_secs(4))),
                })
            }));
            let panicked = |_| Err("a panic".to_string());
            threads.into_iter().map(|thread| thread.join().unwrap_or_else(panicked)).collect()
        });
        let mut has_failed = results.iter().map(Result::is_err);
        open.retain(|_| has_failed.next() == Some(true));
        report(results)
    });
    if is_recording {
        scripts.iter().for_each(Script::write);
    }
}
