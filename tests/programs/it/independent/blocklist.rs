//! A gateway keeps its blocklist in a Redis without persistence. After Redis has restarted, it loads
//! the list again page by page, and then sets a marker. Its client retries each command.
//!
//! If Redis restarts again during the load, those retries hide that the first pages are gone. The
//! faulty version marks the partial list as complete. The fixed one checks its size in the same step.

use anatomy_cluster::{Chaos, Redis, Result, Sim};
use tokio::time::{sleep, timeout};

use super::Version::{self, Faulty, Fixed};
use super::{call, command, start_api};
use crate::secs;

const PIN: &str = "kill redis after its 1st read from api containing SISMEMBER, for 500ms; \
                   kill redis after its 1st read from api containing SADD mallory, for 500ms";
const SYMPTOM: &str = "a blocked user was let in";

const BLOCKED: [&str; 6] = ["chuck", "eve", "mallory", "oscar", "sybil", "trudy"];
const PAGE: usize = 2;
const MARK_IF_COMPLETE: &str = "
    if redis.call('SCARD', 'blocked') == tonumber(ARGV[1]) then redis.call('SET', 'loaded', 1) end";

/// Sends an idempotent command, and reconnects up to twice.
async fn write(words: &[&str]) -> Result {
    for _ in 0..2 {
        if matches!(timeout(secs(1), command::<()>(words)).await, Ok(Ok(()))) {
            return Ok(());
        }
        sleep(secs(1)).await;
    }
    timeout(secs(1), command(words)).await?
}

async fn load(version: Version) -> Result {
    for page in BLOCKED.chunks(PAGE) {
        write(&[&["SADD", "blocked"], page].concat()).await?;
    }
    match version {
        Faulty => write(&["SET", "loaded", "1"]).await,
        Fixed => write(&["EVAL", MARK_IF_COMPLETE, "0", &BLOCKED.len().to_string()]).await,
    }
}

async fn check(user: &str, version: Version) -> Result<String> {
    loop {
        let mut redis = crate::redis::connect("redis").await?;
        let mut lookup = redis::pipe();
        lookup.atomic().exists("loaded").sismember("blocked", user);
        let (is_loaded, is_blocked): (bool, bool) = lookup.query_async(&mut redis).await?;
        if is_loaded {
            return Ok(if is_blocked { "blocked" } else { "allowed" }.to_owned());
        }
        load(version).await?;
    }
}

async fn service(sim: Sim, version: Version) -> Result {
    sim.program("redis", Redis::new().set("save", "\"\"")).await;
    start_api(sim, async move |user| check(user, version).await);
    assert_eq!(call(sim, "ada").await?, "allowed");
    sim.chaos(["redis", "api"], Chaos::ANY);

    for user in ["trudy", "oscar", "eve"] {
        assert!(call(sim, user).await? == "blocked", "{SYMPTOM}: {user}");
        sleep(secs(1)).await;
    }
    Ok(())
}

tests!(crate::REDIS);
