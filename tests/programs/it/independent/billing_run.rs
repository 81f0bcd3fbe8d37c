//! A billing run adds all unbilled items to an invoice, in one transaction. It repeats the
//! transaction after the errors that PostgreSQL reports for a timeout or a conflict.
//!
//! The faulty version keeps its running total between attempts. The database rolls back, but the
//! total does not, so the items of the failed attempt are billed twice.

use anatomy_cluster::{Chaos, Result, Sim};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error};

use super::Version::{self, Fixed};
use super::{call, number, ok, settles, start_api, start_postgres};
use crate::postgres::connect;

const PIN: &str = "cancel the 4th message from api to db executing update items";
const SYMPTOM: &str = "the invoice has a wrong total";

const SCHEMA: &str = "
    create table items (id integer primary key, price integer, billed boolean default false);
    insert into items values (1, 10), (2, 20), (3, 40);
    create table invoice as select 0 as total";
const ATTEMPTS: u32 = 3;

fn is_transient(error: &Error) -> bool {
    let transient = [
        SqlState::QUERY_CANCELED,
        SqlState::T_R_DEADLOCK_DETECTED,
        SqlState::T_R_SERIALIZATION_FAILURE,
    ];
    error.code().is_some_and(|code| transient.contains(code))
}

async fn bill_items(db: &mut Client, total: &mut i32) -> std::result::Result<(), Error> {
    let db = db.transaction().await?;
    let unbilled = "select id, price from items where not billed order by id for update";
    for item in db.query(unbilled, &[]).await? {
        let id: i32 = item.get("id");
        db.execute("update items set billed = true where id = $1", &[&id]).await?;
        *total += item.get::<_, i32>("price");
    }
    db.execute("update invoice set total = total + $1", &[&*total]).await?;
    db.commit().await
}

async fn bill(version: Version) -> Result<String> {
    let mut db = connect().await?;
    let mut total = 0;
    for _ in 0..ATTEMPTS {
        if version == Fixed {
            total = 0;
        }
        match bill_items(&mut db, &mut total).await {
            Ok(()) => return Ok(ok()),
            Err(error) if is_transient(&error) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err("the database is busy".into())
}

async fn service(sim: Sim, version: Version) -> Result {
    start_postgres(sim, SCHEMA).await;
    start_api(sim, async move |_| bill(version).await);
    sim.chaos(["db", "api"], Chaos::ANY);
    call(sim, "bill").await?;
    settles(sim, SYMPTOM, 70, async || number("select total from invoice").await).await
}

tests!(crate::postgres::installed());
