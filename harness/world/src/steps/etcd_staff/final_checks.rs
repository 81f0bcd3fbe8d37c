//! Checks after all faults are healed that all members serve, agree, and have every acknowledged
//! write.

use std::collections::BTreeMap;
use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use anatomy_proto::mvccpb::KeyValue;
use bytes::Bytes;
use harness_env::Env;
use tokio::time::{Instant, sleep, timeout};

use super::StaffContext;
use crate::base::standalone::Machines;
use crate::base::topology::Host;
use crate::clients::client_history::ClientHistory;
use crate::clients::{client_calls, transfer};
use crate::cluster::etcd::client_of;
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
/// The number of last writes after which members that compact each one are no longer compared.
const ATTEMPTS_MAX: u32 = 5;
/// The key of the last write.
const LAST_KEY: &[u8] = b"the-end";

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
    let client = client_of(env, "auditor", &machines.etcd);
    let read = timeout(request_timeout, client.range(everything(false))).await;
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
    for attempt in 1.. {
        let last = match write_last_key(&env, &hosts).await {
            Ok(last) => last,
            Err(why) => {
                let text = format!("a write after all faults ended: {why}");
                history.record_violation(CONVERGENCE, text, false);
                break;
            }
        };
        let mut contents = Vec::new();
        for host in &hosts {
            contents.push((host.name.as_str(), read_at(&env, host, last).await));
        }
        let is_compacted =
            |(_, content): &(_, Option<Content>)| content.as_ref().is_some_and(|it| !it.is_exact);
        if attempt == ATTEMPTS_MAX || !contents.iter().any(is_compacted) {
            compare(history, &contents, last);
            await_watches(history, last).await;
            break;
        }
    }
    Ok(())
}

/// Returns the revision of the write.
async fn write_last_key(env: &Env, hosts: &[&Host]) -> Result<i64, String> {
    let put = client_calls::put(&Bytes::from_static(LAST_KEY), &"x".into());
    let hosts = hosts.iter().copied();
    let result = timeout(RECOVERY_MAX, client_of(env, "auditor", hosts).put(put)).await;
    let answer = result.map_err(|_| "no answer")?.map_err(|error| error.to_string())?;
    Ok(answer.header.map_or(0, |header| header.revision))
}

/// The keys of a member.
struct Content {
    kvs: Vec<KeyValue>,
    /// Whether they are those of the wanted revision. Otherwise a client has compacted it, and they are newer.
    is_exact: bool,
}

/// Compares the members with each other, and the first one with the acknowledged writes.
fn compare(history: &ClientHistory, contents: &[(&str, Option<Content>)], last: i64) {
    let mut first: Option<(&str, &[KeyValue])> = None;
    for (name, content) in contents {
        match (content, first) {
            (None, _) => {
                let text = format!("{name} is behind revision {last} for {RECOVERY_MAX:?}");
                history.record_violation(CONVERGENCE, text, false);
            }
            (Some(Content { is_exact: false, .. }), _) => {}
            (Some(content), None) => first = Some((name, &content.kvs)),
            (Some(content), Some((other, theirs))) if *theirs != content.kvs => {
                let text = format!("{name} and {other} differ at revision {last}");
                history.record_violation(REPLICAS, text, true);
            }
            (Some(_), Some(_)) => {}
        }
    }
    if let Some((name, content)) = contents.iter().find_map(|(name, it)| Some((name, it.as_ref()?)))
    {
        check_acknowledged(history, name, &content.kvs);
    }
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

/// Returns the content of a member at `revision`, once it has reached that. Programs can still write.
async fn read_at(env: &Env, host: &Host, revision: i64) -> Option<Content> {
    let began = Instant::now();
    while began.elapsed() < RECOVERY_MAX {
        let client = client_of(env, "auditor", [host]);
        if let Ok(Ok(newest)) = timeout(RECOVERY_MAX, client.range(everything(true))).await
            && let Some(header) = newest.header.filter(|header| header.revision >= revision)
        {
            if header.revision == revision {
                return Some(Content { kvs: newest.kvs, is_exact: true });
            }
            let past = pb::RangeRequest { revision, ..everything(true) };
            match timeout(RECOVERY_MAX, client.range(past)).await {
                Ok(Ok(answer)) => return Some(Content { kvs: answer.kvs, is_exact: true }),
                Ok(Err(error)) if error.to_string().contains("has been compacted") => {
                    return Some(Content { kvs: newest.kvs, is_exact: false });
                }
                _ => {}
            }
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
