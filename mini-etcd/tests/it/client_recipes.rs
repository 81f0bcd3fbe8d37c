//! Tests sessions, locks and elections against a real member.

use std::time::Duration;

use crate::server::world::World;
use anatomy_proto::etcdserverpb::{LeaseRevokeRequest, RangeRequest};
use mini_etcd::Profile;
use mini_etcd::client::recipes::{Election, Mutex, Observer, RecipeError, Session};
use mini_etcd::client::{Client, Config, Generation};
use tokio::time::timeout;

async fn one(test: &str) -> (World, Client) {
    let world = World::new(test, 1, Profile::V3_4);
    drop(world.client(0).await);
    let endpoints = world.members[0].config.client_addrs.clone();
    let config = Config { endpoints, generation: Generation::Grpc105 };
    let client = Client::new(&world.env, test, config);
    (world, client)
}

/// Returns the number of keys in the queue.
async fn queue_length(client: &Client, prefix: &str) -> i64 {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().unwrap() += 1;
    let request = RangeRequest {
        key: prefix.to_owned().into(),
        range_end: end.into(),
        count_only: true,
        ..RangeRequest::default()
    };
    client.range(request).await.unwrap().count
}

async fn until_queue_length(client: &Client, prefix: &str, many: i64) {
    while queue_length(client, prefix).await != many {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn lock_is_granted_in_queue_order() {
    let (_world, client) = one("lock").await;
    let sessions = [
        Session::new(&client, 30).await.unwrap(),
        Session::new(&client, 30).await.unwrap(),
        Session::new(&client, 30).await.unwrap(),
    ];
    let mut first = Mutex::new(&sessions[0], "l");
    let (mut second, mut third) = (Mutex::new(&sessions[1], "l"), Mutex::new(&sessions[2], "l"));
    first.lock().await.unwrap();
    std::assert_matches!(second.try_lock().await, Err(RecipeError::Locked));
    assert_eq!(queue_length(&client, "l/").await, 1, "try_lock leaves the queue");
    let order = std::sync::Mutex::new(Vec::new());
    tokio::join!(
        async {
            second.lock().await.unwrap();
            order.lock().unwrap().push(2);
            second.unlock().await.unwrap();
        },
        async {
            until_queue_length(&client, "l/", 2).await;
            third.lock().await.unwrap();
            order.lock().unwrap().push(3);
        },
        async {
            until_queue_length(&client, "l/", 3).await;
            assert!(order.lock().unwrap().is_empty(), "the lock is held");
            first.unlock().await.unwrap();
        },
    );
    assert_eq!(*order.lock().unwrap(), [2, 3]);
    assert!(third.is_owner().is_some() && first.is_owner().is_none());
    std::assert_matches!(first.unlock().await, Err(RecipeError::NotLeader));
}

#[tokio::test]
async fn revoked_session_releases_its_lock_and_expires() {
    let (_world, client) = one("expiry").await;
    let (old, new) =
        (Session::new(&client, 2).await.unwrap(), Session::new(&client, 30).await.unwrap());
    let mut held = Mutex::new(&old, "l");
    held.lock().await.unwrap();
    let mut next = Mutex::new(&new, "l");
    let revoke = LeaseRevokeRequest { id: old.lease() };
    let (locked, _) = tokio::join!(next.lock(), async {
        until_queue_length(&client, "l/", 2).await;
        client.lease_revoke(revoke).await.unwrap();
    });
    locked.unwrap();
    timeout(Duration::from_secs(10), old.expired())
        .await
        .expect("it expires within its time to live");
    assert!(old.is_expired() && !new.is_expired());
}

#[tokio::test]
async fn dropped_lock_attempt_leaves_the_queue() {
    let (_world, client) = one("leaves").await;
    let (a, b) =
        (Session::new(&client, 30).await.unwrap(), Session::new(&client, 30).await.unwrap());
    let (mut held, mut waiting) = (Mutex::new(&a, "l"), Mutex::new(&b, "l"));
    held.lock().await.unwrap();
    tokio::select! {
        biased;
        _ = waiting.lock() => panic!("the lock is held"),
        () = until_queue_length(&client, "l/", 2) => {}
    }
    until_queue_length(&client, "l/", 1).await;
}

#[tokio::test]
async fn session_that_expires_in_the_queue_does_not_get_the_lock() {
    let (_world, client) = one("ended").await;
    let (a, b) =
        (Session::new(&client, 30).await.unwrap(), Session::new(&client, 30).await.unwrap());
    let (mut held, mut waiting) = (Mutex::new(&a, "l"), Mutex::new(&b, "l"));
    held.lock().await.unwrap();
    let (locked, ()) = tokio::join!(waiting.lock(), async {
        until_queue_length(&client, "l/", 2).await;
        client.lease_revoke(LeaseRevokeRequest { id: b.lease() }).await.unwrap();
        held.unlock().await.unwrap();
    });
    std::assert_matches!(locked, Err(RecipeError::SessionExpired));
}

#[tokio::test]
async fn election_has_one_leader_whose_values_are_observed() {
    let (_world, client) = one("election").await;
    let (a, b) =
        (Session::new(&client, 30).await.unwrap(), Session::new(&client, 30).await.unwrap());
    let (mut one, mut two) = (Election::new(&a, "e"), Election::new(&b, "e"));
    assert_eq!(one.leader().await.unwrap(), None);
    let mut observer = Observer::new(&client, "e");
    let (seen, ()) = tokio::join!(observer.next(), async {
        one.campaign("one").await.unwrap();
    });
    assert_eq!(&seen.unwrap().value[..], b"one");
    one.proclaim("one again").await.unwrap();
    assert_eq!(&observer.next().await.unwrap().value[..], b"one again");
    std::assert_matches!(two.proclaim("two").await, Err(RecipeError::NotLeader));
    let (won, ()) = tokio::join!(two.campaign("two"), async {
        until_queue_length(&client, "e/", 2).await;
        assert_eq!(&leader_value(&one).await[..], b"one again");
        one.resign().await.unwrap();
    });
    won.unwrap();
    assert_eq!(&observer.next().await.unwrap().value[..], b"two");
    std::assert_matches!(one.proclaim("late").await, Err(RecipeError::NotLeader));
}

async fn leader_value(election: &Election<'_>) -> Vec<u8> {
    election.leader().await.unwrap().expect("there is a leader").value.to_vec()
}
