//! Decides which faults fit each moment of an operator's run without faults.
//!
//! By default, a fault is offered only where a correct operator can cope with it: a child is deleted only if the
//! operator watches its resource, and pods of Jobs are left alone, because a Job counts its failures.

use std::collections::BTreeSet;

use crate::search::{ApiRequest, Entry, Fault, Kind, Request};

/// Resources whose pods the cluster replaces.
const WORKLOADS: [&str; 4] =
    ["deployments.apps", "statefulsets.apps", "daemonsets.apps", "replicasets.apps"];
/// Children that another client cannot remove without losing data or repeating work.
const IRREPLACEABLE: [&str; 2] = ["persistentvolumeclaims", "jobs.batch"];

/// What the choice of faults depends on, besides the history.
pub(crate) struct Setting {
    pub nodes: u8,
    pub has_webhooks: bool,
    /// Whether the test has named its faults.
    pub is_chosen: bool,
}

/// Returns the faults that fit each entry.
pub(crate) fn offer<'a>(history: &'a [Entry], setting: &Setting) -> Vec<Vec<Fault>> {
    let watches =
        history.iter().filter(|entry| entry.moment.verb == "WATCH").filter_map(Entry::request);
    let watched: BTreeSet<_> = watches.map(|request| request.resource.as_str()).collect();
    let uses =
        history.iter().filter(|entry| entry.request().is_some_and(|it| !it.resource.is_empty()));
    let used: BTreeSet<_> = uses.filter_map(Entry::api).map(|api| api.group.as_str()).collect();
    // A pod that is lost as soon as it runs has no peers yet. The writes of its owner come later, and so test a failover.
    let (mut given, mut has_workload) = (BTreeSet::new(), false);
    let at = |entry: &'a Entry| {
        given.extend((entry.kind == Kind::User).then_some(entry.moment.object.as_str()));
        let mut faults = entry.faults();
        let Some(request) = entry.request() else { return faults };
        faults.extend((!request.resource.is_empty()).then_some(Fault::ResourceOutage));
        let Some(api) = entry.api() else { return faults };
        faults.extend((entry.moment.verb == "WATCH").then_some(Fault::SecondReplica));
        let is_used = !api.group.is_empty() && used.contains(api.group.as_str());
        faults.extend(is_used.then_some(Fault::GroupOutage));
        // Only an aggregated API fails alone for ever, and a program meets one that it does not use in this list.
        let is_list_of_groups = entry.moment.object.trim_end_matches('/') == "/apis";
        faults.extend(is_list_of_groups.then_some(Fault::BrokenGroup));
        if entry.is_accepted_write() {
            let is_watched = setting.is_chosen || watched.contains(request.resource.as_str());
            faults.extend(at_write(entry, request, api, setting, is_watched));
            let has_pods = faults.contains(&Fault::EvictedPod);
            let is_owner = given.contains(entry.moment.object.trim_end_matches("/status"));
            if has_workload && is_owner && !has_pods && entry.moment.verb != "DELETE" {
                faults.push(Fault::EvictedPod);
                faults.extend((setting.nodes > 1).then_some(Fault::LostNode));
            }
            has_workload |= has_pods && api.is_child;
        }
        faults
    };
    history.iter().map(at).collect()
}

fn at_write(
    entry: &Entry,
    request: &Request,
    api: &ApiRequest,
    setting: &Setting,
    is_watched: bool,
) -> Vec<Fault> {
    use Fault::*;
    let (verb, resource) = (entry.moment.verb.as_str(), request.resource.as_str());
    let is_whole_object = verb != "DELETE"
        && !entry.moment.object.ends_with("/status")
        && entry.moment.object.split('/').count() <= 3;
    let is_replaceable = setting.is_chosen || !IRREPLACEABLE.contains(&resource);
    let has_pods =
        is_whole_object && (WORKLOADS.contains(&resource) || (resource == "pods" && is_watched));
    let offers = [
        (ApiserverRestart, true),
        (Conflict, api.has_precondition && verb != "POST"),
        // A lease that does not exist yet cannot expire.
        (ExpiredLease, api.holder.is_some() && verb != "POST"),
        (SlowClock, api.holder.is_some()),
        (DeletedChild, api.is_child && is_whole_object && is_watched && is_replaceable),
        (ReplacedChild, api.is_child && is_whole_object && is_watched && is_replaceable),
        (ChangedChild, api.is_child && is_whole_object),
        (EvictedPod, has_pods && setting.nodes > 0),
        (CrashedPod, has_pods && setting.nodes > 0),
        (LostNode, has_pods && setting.nodes > 1),
        (WebhookOutage, setting.has_webhooks && api.holder.is_none()),
    ];
    offers.into_iter().filter(|(_, fits)| *fits).map(|(fault, _)| fault).collect()
}

#[test]
fn write_of_an_owner_can_lose_a_pod_once_it_has_a_workload() {
    use crate::search::{History, Sender};
    let mut history = History::default();
    let (at, sender) = (std::time::Duration::ZERO, Sender::default());
    history.add(at, sender, "USER-PATCH", "dbs/d/a", Kind::User);
    for (object, resource) in [
        ("dbs/d/a/status", "dbs"),
        ("statefulsets/d/a", "statefulsets.apps"),
        ("dbs/d/a/status", "dbs"),
    ] {
        let api =
            Some(Box::new(ApiRequest { is_child: resource != "dbs", ..ApiRequest::default() }));
        let request = Request { is_write: true, status: Some(200), resource: resource.into(), api };
        history.add(at, sender, "PUT", object, Kind::Request(request));
    }
    let offers =
        offer(&history.entries, &Setting { nodes: 2, has_webhooks: false, is_chosen: false });
    assert_eq!(
        Vec::from_iter(offers.iter().map(|it| it.contains(&Fault::LostNode))),
        [false, false, true, true]
    );
}
