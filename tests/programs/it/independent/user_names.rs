//! A sign-up service gives each user name to the first account that claims it. It repeats a claim
//! if Redis does not respond.
//!
//! The faulty version takes every failed `SET NX` for a conflict. After a lost response, the retry
//! conflicts with the first attempt, and the owner is told that the name is taken.

use anatomy_cluster::{Chaos, Result, Sim};
use tokio::time::timeout;

use super::Version::{self, Faulty, Fixed};
use super::{call, command, start_api};
use crate::secs;

const PIN: &str = "lose the replies of redis after its 1st read from api containing SET, for 500ms";
const SYMPTOM: &str = "a claim has the wrong outcome";

/// Also writes if the owner is unchanged, so that Redis syncs before every positive response.
const CLAIM: &str = "
    if (redis.call('GET', KEYS[1]) or ARGV[1]) ~= ARGV[1] then return false end
    return redis.call('SET', KEYS[1], ARGV[1])";

/// Returns whether the name belongs to the account.
async fn try_claim(name: &str, account: &str, version: Version) -> Result<bool> {
    let key = format!("name:{name}");
    let words: &[_] = match version {
        Faulty => &["SET", &key, account, "NX"],
        Fixed => &["EVAL", CLAIM, "1", &key, account],
    };
    Ok(timeout(secs(2), command::<Option<String>>(words)).await??.is_some())
}

/// A request is a user name and an account.
async fn claim(request: &str, version: Version) -> Result<String> {
    let (name, account) = request.split_once(' ').ok_or("no account")?;
    let is_owner = match try_claim(name, account, version).await {
        Ok(is_owner) => is_owner,
        Err(_) => try_claim(name, account, version).await?,
    };
    Ok(if is_owner { "granted" } else { "taken" }.to_owned())
}

async fn expect_claim(sim: Sim, request: &str, expected: &str) -> Result {
    let response = call(sim, request).await?;
    assert!(response == expected, "{SYMPTOM}: {request:?} got {response:?}");
    Ok(())
}

async fn service(sim: Sim, version: Version) -> Result {
    sim.program("redis", crate::redis::server("always")).await;
    start_api(sim, async move |request| claim(request, version).await);
    sim.chaos(["redis", "api"], Chaos::ANY);

    expect_claim(sim, "ada 1", "granted").await?;
    expect_claim(sim, "ada 2", "taken").await?;
    expect_claim(sim, "bob 2", "granted").await?;
    sim.heal();
    expect_claim(sim, "bob 3", "taken").await
}

tests!(crate::REDIS);
