//! A limiter locks an account after three wrong passwords. Its counter expires ten seconds after the
//! first of them, which unlocks the account.
//!
//! The faulty version sets the expiry in a second command, and only if the counter is new. If that
//! command is never sent, the account stays locked forever.

use std::time::Duration;

use anatomy_cluster::{Chaos, Result, Sim};
use tokio::time::sleep;

use super::Version::{self, Faulty, Fixed};
use super::{call, command, send, settles, start_api};

const PIN: &str = "kill api after its 1st write to redis containing INCR, for 500ms";
const SYMPTOM: &str = "the account stays locked";

const LIMIT: u32 = 3;
const WINDOW_SECONDS: &str = "10";
const COUNT_AND_EXPIRE: &str =
    "if redis.call('INCR', KEYS[1]) == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end";

async fn count_failure(key: &str, version: Version) -> Result {
    match version {
        Faulty => {
            if command::<u32>(&["INCR", key]).await? == 1 {
                command::<()>(&["EXPIRE", key, WINDOW_SECONDS]).await?;
            }
            Ok(())
        }
        Fixed => command(&["EVAL", COUNT_AND_EXPIRE, "1", key, WINDOW_SECONDS]).await,
    }
}

/// A request is a user name and a password.
async fn log_in(request: &str, version: Version) -> Result<String> {
    let (user, password) = request.split_once(' ').ok_or("no password")?;
    let key = format!("failures:{user}");
    let failures: Option<u32> = command(&["GET", &key]).await?;
    if failures.is_some_and(|failures| failures >= LIMIT) {
        return Ok("locked".to_owned());
    }
    if password == "sesame" {
        return Ok("welcome".to_owned());
    }
    count_failure(&key, version).await?;
    Ok("denied".to_owned())
}

async fn service(sim: Sim, version: Version) -> Result {
    sim.program("redis", crate::redis::server("always")).await;
    start_api(sim, async move |request| log_in(request, version).await);
    sim.chaos(["redis", "api"], Chaos::ANY);

    for password in ["barley", "wheat", "rye"] {
        call(sim, &format!("ada {password}")).await?;
        sleep(Duration::from_millis(500)).await;
    }
    settles(sim, SYMPTOM, "welcome".to_owned(), async || send("ada sesame").await).await
}

tests!(crate::REDIS);
