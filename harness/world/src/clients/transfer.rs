//! The transfer workload: clients that move money between accounts in conditional transactions.

use std::collections::BTreeMap;

use bytes::Bytes;
use harness_env::Rng;
use tokio::time::sleep;

use super::client_context::ClientContext;
use super::kv::send;
use harness_checkers::linearizability::kv::{Compare, Keys, Reply, Request, Step};
use harness_checkers::transfers::Reading;

/// The number of accounts.
pub const ACCOUNTS: usize = 5;
/// The sum of all balances.
pub const TOTAL: i64 = ACCOUNTS as i64 * 100;

fn account(n: u64) -> Bytes {
    Bytes::from(format!("account/{n}"))
}

/// The key range of all accounts.
pub fn accounts() -> Keys {
    Keys::Range(Bytes::from_static(b"account/"), Bytes::from_static(b"account0"))
}

/// An amount with a mark, which makes the value unique.
fn value(amount: i64, mark: &str) -> Bytes {
    Bytes::from(format!("{amount} {mark}"))
}

fn amount(value: &[u8]) -> i64 {
    let text = String::from_utf8_lossy(value);
    text.split(' ').next().and_then(|amount| amount.parse().ok()).unwrap_or(0)
}

/// The balances in a read of all accounts.
pub fn reading<'a>(by: String, pairs: impl Iterator<Item = (&'a Bytes, &'a Bytes)>) -> Reading {
    let balance =
        |(key, value): (&Bytes, &Bytes)| (String::from_utf8_lossy(key).into_owned(), amount(value));
    Reading { by, balances: pairs.map(balance).collect::<BTreeMap<_, _>>() }
}

/// Transfers money until dropped.
///
/// # Errors
/// Never.
pub async fn run(context: ClientContext) -> Result<(), String> {
    let session = context.session("transfer");
    let ClientContext { env, number, pause, history, .. } = context;
    let mut rng = env.rng("transfers");
    let client = 1000 + number;
    // The first client that succeeds creates the accounts.
    while send(&session, &history, client, &open_accounts(number)).await.is_err() {
        sleep(pause).await;
    }
    for n in 0..u64::MAX {
        sleep(rng.exponential(pause)).await;
        let read: Request = Step::Get(accounts()).into();
        let Ok(answer) = send(&session, &history, client, &read).await else { continue };
        let Some(Reply::Got(pairs)) = answer.replies.into_iter().next() else { continue };
        let at = history.moment().at.as_secs_f64();
        let by = format!("client {client} at {at:.3} s");
        history.data().reading_times.push(history.elapsed());
        history.data().readings.push(reading(by, pairs.iter().map(|(k, v)| (k, v))));
        if let Some(transfer) = transfer(&mut rng, &pairs, &format!("t{number}-{n}")) {
            // The readings show whether it succeeded.
            let _ = send(&session, &history, client, &transfer).await;
        }
    }
    Ok(())
}

fn open_accounts(number: u32) -> Request {
    let open = |n: u64| Step::Put(account(n), value(100, &format!("opened by {number}")));
    Request {
        compare: vec![Compare::Exists(account(0), false)],
        success: (0..ACCOUNTS as u64).map(open).collect(),
        failure: Vec::new(),
    }
}

fn transfer(rng: &mut Rng, pairs: &[(Bytes, Bytes)], mark: &str) -> Option<Request> {
    let (from, to) = (rng.pick(pairs)?.clone(), rng.pick(pairs)?.clone());
    let sum = 1 + rng.below(20) as i64;
    if from.0 == to.0 || amount(&from.1) < sum {
        return None;
    }
    let put = |(key, old): &(Bytes, Bytes), change: i64| {
        Step::Put(key.clone(), value(amount(old) + change, mark))
    };
    Some(Request {
        success: vec![put(&from, -sum), put(&to, sum)],
        compare: [from, to].map(|(key, value)| Compare::Value(key, value)).to_vec(),
        failure: Vec::new(),
    })
}
