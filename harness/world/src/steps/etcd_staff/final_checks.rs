//! Checks after all faults are healed that all members serve, agree, and have every acknowledged
//! write.

use std::collections::BTreeMap;
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use anatomy_proto::mvccpb::KeyValue;
use bytes::Bytes;
use harness_env::Env;
use mini_etcd::client::{Client, Config, Generation};
use tokio::time::{Instant, sleep, timeout};

use super::StaffContext;
use crate::base::standalone::Machines;
use crate::base::topology::{Host, port};
use crate::clients::client_history::ClientHistory;
use crate::clients::transfer;
use harness_checkers::{durability, watch};

/// Checker names in violations.
const CONVERGENCE: &str = "convergence";
const REPLICAS: &str = "replicas";

/// How long members may take to serve and to catch up after all faults are healed.
const RECOVERY_MAX: Duration = Duration::from_secs(90);
/// How long watches may take to receive the last write. A client first has to notice a dead
/// connection.
const WATCH_TIMEOUT: Duration = Duration::from_secs(45);
/// The timeout of a health check.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two reads.
const POLL: Duration = Duration::from_secs(1);
/// The key of the last write.
const LAST_KEY: &[u8] = b"the-end";

fn client(env: &Env, hosts: &[&Host]) -> Client {
    let endpoints = hosts.iter().map(|host| host.port(port::ETCD_CLIENT)).collect();
    Client::new(env, "auditor", Config { endpoints, generation: Generation::Grpc105 })
}

pub(super) fn everything(serializable: bool) -> pb::RangeRequest {
    let all = Bytes::from_static(b"\0");
    pb::RangeRequest { key: all.clone(), range_end: all, serializable, ..Default::default() }
}

fn written(kvs: &[KeyValue]) -> BTreeMap<String, durability::StoredValue> {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let written = |kv: &KeyValue| {
        let (value, revision) = (text(&kv.value), kv.mod_revision);
        (text(&kv.key), durability::StoredValue { value, revision })
    };
    kvs.iter().map(written).collect()
}

/// Compares the acknowledged writes with the content of etcd, for the step `audit`.
pub async fn audit(
    env: &Env,
    machines: &Machines,
    history: &ClientHistory,
    request_timeout: Duration,
) -> String {
    let acknowledged = history.data().acknowledged.clone();
    let hosts: Vec<&Host> = machines.etcd.iter().collect();
    let read = timeout(request_timeout, client(env, &hosts).range(everything(false))).await;
    let Ok(Ok(answer)) = read else { return "no member answers".to_owned() };
    let lost = durability::check(&acknowledged, &written(&answer.kvs)).len();
    match lost {
        0 => "all exist".to_owned(),
        _ => format!("{lost} of {} are lost", acknowledged.len()),
    }
}

/// Waits until all members serve, writes the last key, and compares the content of the members.
///
/// # Errors
/// Never: violations are recorded in the history.
pub async fn run(env: Env, context: StaffContext) -> Result<(), String> {
    let history = &context.history;
    for n in await_all_serving(&env, &context).await {
        let name = &context.etcd.hosts()[n].name;
        let text = format!("{name} does not serve {RECOVERY_MAX:?} after all faults ended");
        history.record_violation(CONVERGENCE, text, false);
    }
    let members = context.etcd.members();
    let hosts: Vec<&Host> = members.iter().map(|n| &context.etcd.hosts()[*n]).collect();
    let key = Bytes::from_static(LAST_KEY);
    let put = pb::PutRequest { key, value: Bytes::from("x"), ..Default::default() };
    let result = timeout(RECOVERY_MAX, client(&env, &hosts).put(put)).await;
    let result = result.map_err(|_| "no answer".to_owned());
    let last = match result.and_then(|result| result.map_err(|error| error.to_string())) {
        Ok(answer) => answer.header.map_or(0, |header| header.revision),
        Err(why) => {
            let text = format!("a write after all faults ended: {why}");
            history.record_violation(CONVERGENCE, text, false);
            return Ok(());
        }
    };
    let mut first: Option<(&str, Vec<KeyValue>)> = None;
    for host in &hosts {
        let Some(kvs) = read_at(&env, host, last).await else {
            let text = format!("{} is behind revision {last} for {RECOVERY_MAX:?}", host.name);
            history.record_violation(CONVERGENCE, text, false);
            continue;
        };
        match &first {
            None => first = Some((&host.name, kvs)),
            Some((other, theirs)) if *theirs != kvs => {
                let text = format!("{} and {other} differ at revision {last}", host.name);
                history.record_violation(REPLICAS, text, true);
            }
            Some(_) => {}
        }
    }
    if let Some((name, kvs)) = &first {
        check_acknowledged(history, name, kvs);
    }
    await_watches(history, last).await;
    Ok(())
}

/// Waits until all members serve. Returns the hosts of those that do not.
async fn await_all_serving(env: &Env, context: &StaffContext) -> Vec<usize> {
    let (etcd, began) = (&context.etcd, Instant::now());
    loop {
        // Reconcile again once all members serve: before, the member that answers may be behind.
        let reconciled = etcd.reconcile_members(env).await;
        let members = etcd.members();
        let mut failing = Vec::new();
        for n in &members {
            if timeout(PROBE_TIMEOUT, etcd.await_healthy(env, *n)).await.is_err() {
                failing.push(*n);
            }
        }
        let all_serve =
            reconciled.is_ok() && failing.is_empty() && etcd.reconcile_members(env).await.is_ok();
        if (all_serve && members == etcd.members()) || began.elapsed() >= RECOVERY_MAX {
            return failing;
        }
    }
}

/// The content of a member once it has reached `revision`.
async fn read_at(env: &Env, host: &Host, revision: i64) -> Option<Vec<KeyValue>> {
    let began = Instant::now();
    while began.elapsed() < RECOVERY_MAX {
        let client = client(env, &[host]);
        if let Ok(Ok(answer)) = timeout(RECOVERY_MAX, client.range(everything(true))).await
            && answer.header.is_some_and(|header| header.revision >= revision)
        {
            return Some(answer.kvs);
        }
        sleep(POLL).await;
    }
    None
}

/// Checks that the acknowledged writes exist, and records the balances of the accounts.
fn check_acknowledged(history: &ClientHistory, name: &str, kvs: &[KeyValue]) {
    let acknowledged = history.data().acknowledged.clone();
    let found = durability::check(&acknowledged, &written(kvs));
    let accounts = transfer::accounts();
    let pairs = kvs.iter().map(|kv| (&kv.key, &kv.value));
    let pairs: Vec<_> = pairs.filter(|(key, _)| accounts.contains(key)).collect();
    let mut data = history.data();
    data.violations.extend(found);
    if !pairs.is_empty() {
        let reading = transfer::reading(format!("{name} at the end"), pairs.into_iter());
        data.readings.push(reading);
    }
}

/// Waits until the last watch of each watcher has received the last write.
async fn await_watches(history: &ClientHistory, last: i64) {
    let began = Instant::now();
    loop {
        let waiting = {
            let mut data = history.data();
            let latest: Vec<usize> = data.last_watches.values().copied().collect();
            for n in &latest {
                data.watches[*n].complete_until = Some(last);
            }
            let is_waiting = |n: &&usize| !has_received(&data.watches[**n], last);
            latest.iter().filter(is_waiting).count()
        };
        if waiting == 0 || began.elapsed() > WATCH_TIMEOUT {
            return;
        }
        // A watcher may create a new watch meanwhile, which then has to receive the last write.
        history.data().watches.iter_mut().for_each(|watch| watch.complete_until = None);
        sleep(POLL).await;
    }
}

fn has_received(watch: &watch::Watch, last: i64) -> bool {
    let events = watch.responses.iter().flat_map(|response| &response.events);
    let mut revisions = events.filter_map(|event| event.kv.as_ref()).map(|kv| kv.mod_revision);
    watch.request.start_revision > last || revisions.any(|revision| revision >= last)
}
