//! A client of etcd and a service under fault schedules. Each has a faulty and a fixed version.

use std::convert::Infallible;
use std::time::Duration;

use anatomy::proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use anatomy::proto::etcdserverpb::kv_client::KvClient;
use anatomy::proto::etcdserverpb::request_op::Request::RequestPut;
use anatomy::proto::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};
use anatomy::{Connector, Env, ProgramTest, Servers, programs};
use http::{Request, Response, StatusCode};
use http_body_util::Empty;
use hyper::service::service_fn;
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::time::{sleep, timeout};
use tonic::Status;

pub type Etcd = KvClient<Client<Connector, tonic::body::Body>>;

/// The number of schedules for a fixed program.
const SCHEDULES: usize = 100;
/// The time limit of a request, and the pause before the next attempt.
const LIMIT: Duration = Duration::from_secs(2);

pub fn transport(
    env: &Env,
    servers: &Servers,
) -> (Client<Connector, tonic::body::Body>, http::Uri) {
    let client = Client::builder(TokioExecutor::new()).http2_only(true).build(Connector::new(env));
    (client, format!("http://{}", servers.etcd()).parse().expect("a URI"))
}

pub fn connect(env: &Env, servers: &Servers) -> Etcd {
    let (client, origin) = transport(env, servers);
    KvClient::with_origin(client, origin)
}

/// Asserts that the text has these parts in this order.
#[track_caller]
pub fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().fold(text, |rest, part| {
        rest.split_once(part)
            .unwrap_or_else(|| panic!("{part:?} is missing or early in:\n{text}"))
            .1
    });
}

/// Returns the value of a key as a number, and the revision of its last change. Both are 0 without a key.
pub async fn read(etcd: &mut Etcd, key: &str) -> Result<(u32, i64), Status> {
    let request = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
    let response = timeout(LIMIT, etcd.range(request)).await;
    let response = response.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner();
    Ok(response.kvs.first().map_or((0, 0), |kv| {
        let value = String::from_utf8_lossy(&kv.value).parse().expect("a number");
        (value, kv.mod_revision)
    }))
}

pub fn put(key: &str, value: u32) -> PutRequest {
    PutRequest {
        key: key.to_owned().into(),
        value: value.to_string().into(),
        ..PutRequest::default()
    }
}

/// Adds an order to the total, and marks it as counted. Returns whether it did: not if another client has
/// changed the total.
async fn add(etcd: &mut Etcd, order: &str) -> Result<bool, Status> {
    let (total, revision) = read(etcd, "total").await?;
    let is_unchanged = Compare {
        key: "total".into(),
        target: CompareTarget::Mod.into(),
        result: CompareResult::Equal.into(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    };
    let writes = [put("total", total + 1), put(order, 1)];
    let request = TxnRequest {
        compare: vec![is_unchanged],
        success: writes.map(|put| RequestOp { request: Some(RequestPut(put)) }).into(),
        ..TxnRequest::default()
    };
    let response = timeout(LIMIT, etcd.txn(request)).await;
    let response = response.map_err(|_| Status::deadline_exceeded("no answer"))??;
    Ok(response.into_inner().succeeded)
}

/// Counts three orders. If the answer to a transaction is lost, it counts the order again.
pub async fn count_faulty(env: Env, servers: Servers) -> Result<(), Status> {
    let mut etcd = connect(&env, &servers);
    for order in ["order/1", "order/2", "order/3"] {
        if read(&mut etcd, order).await?.0 == 0 {
            while !matches!(add(&mut etcd, order).await, Ok(true)) {
                sleep(LIMIT).await;
            }
        }
    }
    Ok(())
}

/// As [`count_faulty`], but it looks before each attempt whether the order is counted.
pub async fn count_fixed(env: Env, servers: Servers) -> Result<(), Status> {
    let mut etcd = connect(&env, &servers);
    for order in ["order/1", "order/2", "order/3"] {
        // An error of `add` does not say whether it took effect.
        while read(&mut etcd, order).await?.0 == 0 {
            let _ = add(&mut etcd, order).await;
        }
    }
    Ok(())
}

pub async fn check_total(env: Env, servers: Servers) -> Result<(), String> {
    let total = read(&mut connect(&env, &servers), "total").await;
    let (total, _) = total.map_err(|status| status.to_string())?;
    if total == 3 { Ok(()) } else { Err(format!("three orders, but the total is {total}")) }
}

#[test]
fn order_that_is_counted_twice_after_a_lost_answer_is_found() {
    let test = |test: ProgramTest| test.check("the total is right", check_total);
    let report = test(programs().program("counter", count_faulty)).try_test();
    let report = report.expect_err("the program is faulty");
    println!("{report}");
    for part in [
        "three orders, but the total is 4",
        "minimal schedule (1 fault",
        "the response to POST etcd/etcdserverpb.KV/Txn is lost",
        "ANATOMY_SCHEDULE='lost-answer@POST etcd/etcdserverpb.KV/Txn' cargo test programs::order_that_is",
    ] {
        assert!(report.contains(part), "{part:?} is not in this report:\n{report}");
    }
    test(programs().program("counter", count_fixed)).schedules(SCHEDULES).test();
}

/// The port of the shop.
const PORT: u16 = 80;

/// Accepts orders over HTTP/1.1 and stores them in etcd.
async fn run_shop(env: Env, servers: Servers, answers_first: bool) -> Result<(), String> {
    let listener = env.listen_port(PORT).await.map_err(|error| error.to_string())?;
    let tasks = env.tasks();
    loop {
        let stream = listener.accept().await.map_err(|error| error.to_string())?;
        let etcd = connect(&env, &servers);
        let answer = service_fn(move |request: Request<hyper::body::Incoming>| {
            let mut etcd = etcd.clone();
            async move {
                let order = request.uri().path().to_owned();
                let store = async move { etcd.put(put(&order, 1)).await };
                let mut response = Response::new(Empty::<&[u8]>::new());
                if answers_first {
                    #[expect(clippy::disallowed_methods, reason = "libraries do this")]
                    tokio::spawn(store);
                } else if store.await.is_err() {
                    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
                }
                Ok::<_, Infallible>(response)
            }
        });
        tasks.spawn(async move {
            let connection = hyper::server::conn::http1::Builder::new();
            let _ = connection.serve_connection(TokioIo::new(stream), answer).await;
        });
    }
}

/// Sends an order until the shop accepts it.
async fn send_order(env: Env, servers: Servers) {
    let client: Client<_, Empty<&[u8]>> =
        Client::builder(TokioExecutor::new()).build(Connector::new(&env));
    let url = format!("http://{}/order", servers.server("shop"));
    loop {
        let request = Request::post(&url).body(Empty::new()).expect("a request");
        let response = timeout(LIMIT, client.request(request)).await;
        if matches!(response, Ok(Ok(response)) if response.status().is_success()) {
            return;
        }
        sleep(LIMIT).await;
    }
}

async fn check_order(env: Env, servers: Servers) -> Result<(), String> {
    match read(&mut connect(&env, &servers), "/order").await {
        Ok((1, _)) => Ok(()),
        other => Err(format!("the order is not stored: {other:?}")),
    }
}

#[test]
fn service_that_loses_an_accepted_order_is_found() {
    let test = |answers_first| {
        programs()
            .server("shop", PORT, move |env, servers| run_shop(env, servers, answers_first))
            .workload(send_order)
            .check("the order is stored", check_order)
    };
    // A failed write loses the order, and so does a partition after the answer.
    let cases =
        [(test(true), "KV/Put"), (test(true).faults(["partition"]), "after POST shop/order")];
    for (faulty, moment) in cases {
        let report = faulty.try_test().expect_err("the service is faulty");
        println!("{report}");
        for part in [
            "the order is not stored",
            "minimal schedule (1 fault",
            moment,
            "workload: POST shop/order → 200",
        ] {
            assert!(report.contains(part), "{part:?} is not in this report:\n{report}");
        }
    }
    test(false).test();
}
