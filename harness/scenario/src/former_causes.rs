//! The values of the deprecated field `EventKind::causes`, frozen as released in 0.2.0.

use crate::outcome::event_kind::*;

const CAUSES: &[(&str, &[&str])] = &[
    (CLIENT_ABANDONS_ENDPOINT, &[CLIENT_WITHOUT_ENDPOINTS]),
    (CLIENT_WITHOUT_ENDPOINTS, &[ENDPOINTS_UPDATE_FAILED, POD_MOUNT_FAILED]),
    (ETCD_READY, &[QUOTA_LOST]),
    (NODE_LOST, &[NODE_EVICTED]),
    (QUOTA_LOST, &[ENDPOINTS_UPDATE_FAILED, POD_MOUNT_FAILED]),
    (APISERVER_FAILED, &[API_REQUEST_FAILED, API_FORGOTTEN, NODE_RECREATED]),
    (APISERVER_OVERLOADED, &[API_REQUEST_FAILED, API_FORGOTTEN, NODE_RECREATED]),
    (API_FORGOTTEN, &[DNS_FAILED, WEBHOOK_FAILED]),
    (CALL_RETRIED, &[POD_OUT_OF_MEMORY, POD_OVERLOADED]),
    (NODE_RECREATED, &[POD_PENDING]),
    (POD_OUT_OF_MEMORY, &[DNS_FAILED, WEBHOOK_FAILED, POD_PULL_FAILED]),
    (POD_OVERLOADED, &[DNS_FAILED, WEBHOOK_FAILED, POD_UNHEALTHY]),
    (POD_PENDING, &[DNS_FAILED, WEBHOOK_FAILED]),
    (POD_PREEMPTED, &[POD_PENDING]),
    (WEBHOOK_FAILED, &[APISERVER_FAILED, API_REQUEST_FAILED, NODE_RECREATED]),
    (STEP_DEPLOY, &[ENDPOINTS_UPDATE_FAILED, POD_MOUNT_FAILED]),
    (STEP_RESTART_APISERVERS, &[NAMER_FROZEN]),
    (STEP_RESTART_MESH, &[NAMER_FAILED]),
    (STEP_SCALE, &[NAMER_FROZEN, NAMER_FAILED]),
    ("step.", &[NODE_LOST, PROCESS_CRASHED, APISERVER_TIMEOUT, LEADER_LOST]),
];

/// Returns the event kinds that the kind `name` can cause.
pub(crate) const fn of(name: &str) -> &'static [&'static str] {
    let mut rows = CAUSES;
    while let [(kind, causes), rest @ ..] = rows {
        // `==` on strings is not available in constants.
        if kind.as_bytes().eq_ignore_ascii_case(name.as_bytes()) {
            return causes;
        }
        rows = rest;
    }
    &[]
}

#[test]
#[expect(deprecated, reason = "tests the deprecated field")]
fn event_kinds_keep_their_released_causes() {
    let causes = |name| EventKind::find(name).expect("a known kind").causes;
    assert_eq!(causes("node.lost"), ["node.evicted"]);
    assert_eq!(causes("step.scale"), ["mesh.namer.frozen", "mesh.namer.failed"]);
    assert_eq!(
        causes("step.kill"),
        ["node.lost", "process.crashed", "apiserver.timeout", "leader.lost"]
    );
    assert!(causes("step.etcd-grow").is_empty());
    assert_eq!(KINDS.iter().filter(|kind| !kind.causes.is_empty()).count(), 19);
}
