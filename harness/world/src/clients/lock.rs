//! The lock workload: clients that acquire a lock, write while they hold it, and release it.
//!
//! A session can expire before its client notices. So a holder writes only on the condition that it
//! still owns the lock, and gives the lock up when its lease may have expired.

use std::time::Duration;

use anatomy_proto::etcdserverpb as pb;
use bytes::Bytes;
use mini_etcd::client::recipes::{Mutex, Session};
use pb::request_op::Request;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::client_calls;
use super::client_context::ClientContext;
use super::client_history::ClientHistory;
use super::session::Session as Connection;
use harness_checkers::lock::Hold;

/// The time to live of a lease without renewal, in seconds.
const TTL: i64 = 5;
/// How long a client waits for the lock.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(20);
/// The pause between two writes of a holder.
const WRITE_PAUSE: Duration = Duration::from_millis(500);
/// The name of the lock, and the key that holders write.
const LOCK: &str = "lock";
const GUARDED: &[u8] = b"guarded";

struct Contender {
    number: u32,
    connection: Connection,
    request_timeout: Duration,
    history: ClientHistory,
    /// The start of the run, from which [`Hold`] counts.
    began: Instant,
}

/// Contends for the lock until dropped.
///
/// # Errors
/// Never.
pub async fn run(context: ClientContext) -> Result<(), String> {
    let connection = context.session("lock");
    let ClientContext { env, number, pause, request_timeout, history, .. } = context;
    let mut rng = env.rng("turns");
    let began = Instant::now() - history.moment().at;
    let contender = Contender { number, connection, request_timeout, history, began };
    loop {
        sleep(rng.exponential(pause)).await;
        let hold = rng.duration(Duration::from_millis(200)..Duration::from_secs(2));
        contender.contend(hold).await;
    }
}

impl Contender {
    /// Acquires the lock, writes for the time `hold`, and releases the lock.
    async fn contend(&self, hold: Duration) {
        let (number, client) = self.connection.client();
        let session = timeout(self.request_timeout, Session::new(&client, TTL)).await;
        let Ok(Ok(session)) = session else { return self.connection.replace_client(number) };
        let mut mutex = Mutex::new(&session, LOCK);
        let is_acquired = tokio::select! {
            biased;
            () = session.expired() => false,
            result = timeout(ACQUIRE_TIMEOUT, mutex.lock()) => matches!(result, Ok(Ok(()))),
        };
        if is_acquired {
            self.write(&session, &mutex, hold).await;
        }
        // Closing the session deletes the key of the lock. Without a response it expires.
        if timeout(self.request_timeout, session.close()).await.is_err() {
            self.connection.replace_client(number);
        }
    }

    /// Writes while the lock is held, and records the hold.
    async fn write(&self, session: &Session, mutex: &Mutex<'_>, hold: Duration) {
        let from = Instant::now();
        let Some(is_owner) = mutex.is_owner().filter(|_| from < session.certain_until()) else {
            return;
        };
        let value = Bytes::from(format!("client {}", self.number));
        let put = client_calls::put(&Bytes::from_static(GUARDED), &value);
        let write = pb::TxnRequest {
            compare: vec![is_owner],
            success: vec![pb::RequestOp { request: Some(Request::RequestPut(put)) }],
            failure: Vec::new(),
        };
        let end = || session.certain_until().min(from + hold);
        let mut revisions = Vec::new();
        while Instant::now() < end() {
            match timeout_at(end(), session.client().txn(write.clone())).await {
                Ok(Ok(answer)) if answer.succeeded => {
                    revisions.extend(answer.header.map(|header| header.revision));
                }
                // The key of the lock is gone.
                Ok(Ok(_)) => break,
                Ok(Err(_)) | Err(_) => {}
            }
            sleep_until(end().min(Instant::now() + WRITE_PAUSE)).await;
        }
        let until = Instant::now().min(session.certain_until());
        self.history.data().holds.push(Hold {
            lock: LOCK.to_owned(),
            holder: format!("client {}", self.number),
            from: from - self.began,
            until: until - self.began,
            revisions,
        });
    }
}
