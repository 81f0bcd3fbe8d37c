//! Public bugs that need an outside system, real pods, or a fault that lasts.

use std::collections::BTreeSet;
use std::io;

use anatomy::http::{Request, Response};
use anatomy::{HttpService, OperatorTest};
use example_operators::cloud::Cloud;
use example_operators::databases::{Database, api};
use example_operators::public_bugs::*;
use kube::Client;

use crate::{assert_fails, assert_passes, create_database, pause, with_database};

/// The number of schedules for a fixed operator.
const SCHEDULES: usize = 80;

#[derive(Clone)]
pub struct CloudClient(HttpService);

impl Cloud for CloudClient {
    async fn call(&self, method: &str, path: &str) -> io::Result<(u16, String)> {
        let request =
            Request::builder().method(method).uri(format!("https://cloud.example.com{path}"));
        let response = self
            .0
            .send(request.body("").map_err(io::Error::other)?)
            .await
            .map_err(io::Error::other)?;
        Ok((response.status().as_u16(), String::from_utf8_lossy(response.body()).into_owned()))
    }
}

/// The stand-in of the cloud. Its state is the ids of the servers.
fn cloud(servers: &mut BTreeSet<String>, request: Request<Vec<u8>>) -> Response<String> {
    let named = request.uri().path().strip_prefix("/servers/").map(str::to_owned);
    let id = named.unwrap_or_else(|| format!("server-{}", servers.len() + 1));
    match request.method().as_str() {
        "DELETE" => servers.remove(&id),
        _ => servers.insert(id.clone()),
    };
    Response::new(id)
}

pub fn with_cloud<F>(run: impl Fn(Client, CloudClient) -> F + Send + Sync + 'static) -> OperatorTest
where
    F: Future<Output = ()> + Send + 'static,
{
    let test =
        anatomy::operator_with(move |to| run(to.kube_client(), CloudClient(to.outside("cloud"))));
    with_database(test).outside("cloud", BTreeSet::new(), cloud)
}

pub async fn create_and_delete(client: Client) -> kube::Result<()> {
    create_database(client.clone(), 1).await?;
    pause(20).await;
    api::<Database>(&client).delete("users", &Default::default()).await.map(drop)
}

#[test]
#[ignore = "slow"]
fn server_of_an_object_that_is_deleted_during_a_downtime_is_found() {
    let faulty = || with_cloud(orphaned_server::faulty).workload(create_and_delete);
    let orphan = r#"outside/cloud is "users", expected nothing"#;
    assert_fails(faulty(), &[orphan]);
    assert_fails(
        faulty().faults(["downtime"]),
        &["down for 5 min after PUT cloud/servers/users", orphan],
    );
    assert_passes(with_cloud(orphaned_server::fixed).workload(create_and_delete), SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn create_that_is_repeated_after_a_failed_status_is_found() {
    let twice = r#"outside/cloud is ["server-1","server-2"], expected "server-1""#;
    assert_fails(
        with_cloud(repeated_create::faulty).faults(["server-error"]),
        &["responds to PATCH databases/default/users/status with an error", twice],
    );
    assert_fails(
        with_cloud(repeated_create::faulty).faults(["error-after-write"]),
        &["POST cloud/servers takes", twice],
    );
    assert_passes(with_cloud(repeated_create::fixed), SCHEDULES);
}

#[test]
fn check_that_must_always_hold_names_the_write() {
    let test = with_cloud(repeated_create::faulty).always("one server", |objects| {
        let servers = objects.outside("cloud").and_then(|servers| servers.as_array());
        assert!(servers.map_or(0, Vec::len) <= objects.list("databases").count(), "too many");
    });
    let failure =
        assert_fails(test, &["too many", "after outside/cloud changed at", "POST cloud/servers#2"]);
    assert_eq!((failure.check(), failure.remedies()), ("one server", &[][..]));
}

#[test]
#[ignore = "slow"]
fn successor_that_a_late_event_hides_is_found() {
    let test = |test| with_database(test).nodes(1);
    assert_fails(
        test(anatomy::operator(late_event::faulty)),
        &[
            "deletes and recreates the object after POST pods/default/users-0",
            ".status.pods is 0, expected 1",
        ],
    );
    assert_passes(test(anatomy::operator(late_event::fixed)), SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn start_that_one_api_group_blocks_is_found() {
    assert_fails(
        with_database(anatomy::operator(blocked_start::faulty)),
        &[
            "an API group that the program does not use fails",
            "statefulsets/default/users is missing",
        ],
    );
    assert_passes(with_database(anatomy::operator(blocked_start::fixed)), SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn pods_that_a_stale_cache_creates_and_deletes_are_found() {
    let test = |test| with_database(test).nodes(2).workload(|client| create_database(client, 2));
    assert_fails(
        test(anatomy::operator(surplus_pods::faulty)),
        &["the watch delivers ADDED pods/default/users-", "pods/default/users-*: deletions:"],
    );
    assert_passes(test(anatomy::operator(surplus_pods::fixed)), SCHEDULES);
}

#[test]
#[ignore = "slow"]
fn deletion_that_an_expired_watch_hides_is_found() {
    let test = |test| with_database(test).workload(create_and_delete);
    assert_fails(
        test(anatomy::operator(missed_deletion::faulty)),
        &[
            "the watch expires (status 410) before MODIFIED",
            "example.com/databases/default/users should not exist",
        ],
    );
    assert_passes(test(anatomy::operator(missed_deletion::fixed)), SCHEDULES);
}
