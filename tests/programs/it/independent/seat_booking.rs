//! A booking reserves a seat within a deadline. If that fails, the outcome is unknown, so the service
//! cancels the reservation before it tells the customer.
//!
//! The faulty cancellation does nothing if there is no reservation yet. A delayed insert then
//! reserves a seat for a customer who was refused. The fixed one leaves a tombstone.

use anatomy_cluster::{Chaos, Result, Sim};
use tokio::time::{sleep, timeout};

use super::Version::{self, Faulty, Fixed};
use super::{number, retry, send, start_api, start_postgres};
use crate::postgres::connect;
use crate::secs;

const PIN: &str = "hold the 1st message from api to db executing insert reserved, for 5s";
const SYMPTOM: &str = "a seat contradicts the response";

const SCHEMA: &str = "create table seats (customer text primary key, state text)";

async fn reserve(customer: &str) -> Result {
    let insert = "insert into seats values ($1, 'reserved')";
    connect().await?.execute(insert, &[&customer]).await?;
    Ok(())
}

async fn cancel(customer: &str, version: Version) -> Result {
    let statement = match version {
        Faulty => "update seats set state = 'cancelled' where customer = $1",
        Fixed => {
            "insert into seats values ($1, 'cancelled')
             on conflict (customer) do update set state = 'cancelled'"
        }
    };
    connect().await?.execute(statement, &[&customer]).await?;
    Ok(())
}

async fn book(customer: &str, version: Version) -> Result<String> {
    if matches!(timeout(secs(2), reserve(customer)).await, Ok(Ok(()))) {
        return Ok("booked".to_owned());
    }
    while !matches!(timeout(secs(2), cancel(customer, version)).await, Ok(Ok(()))) {
        sleep(secs(1)).await;
    }
    Ok("refused".to_owned())
}

async fn service(sim: Sim, version: Version) -> Result {
    start_postgres(sim, SCHEMA).await;
    start_api(sim, async move |customer| book(customer, version).await);
    sim.chaos(["db", "api"], Chaos::ANY);

    // Customers do not retry. Without a response, either outcome is correct.
    let mut responses = Vec::new();
    for customer in ["ada", "bob"] {
        if let Ok(Ok(response)) = timeout(secs(60), send(customer)).await {
            responses.push((customer, response));
        }
        sleep(secs(1)).await;
    }

    sim.heal();
    sleep(secs(2)).await;
    for (customer, response) in responses {
        let count = format!(
            "select count(*) from seats where (customer, state) = ('{customer}', 'reserved')"
        );
        let seats = retry(sim, async || number(&count).await).await?;
        let expected = i64::from(response == "booked");
        assert!(seats == expected, "{SYMPTOM}: {customer} got {response:?}, and has {seats}");
    }
    Ok(())
}

tests!(crate::postgres::installed());
