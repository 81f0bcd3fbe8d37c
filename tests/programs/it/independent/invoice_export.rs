//! An export copies invoices to an archive, sorted by customer. It saves its position after each
//! invoice, so that a repeated request continues where the previous one has failed.
//!
//! The faulty version continues with the next customer. If the export is interrupted between two
//! invoices of one customer, it skips the rest of them.

use anatomy_cluster::{Chaos, Result, Sim};
use proptest::collection::vec;

use super::Version::{self, Faulty, Fixed};
use super::{call, number, ok, retry, settles, start_api, start_postgres};
use crate::postgres::connect;

const PIN: &str = "kill api after its 1st write to db executing update progress, for 500ms; \
                   input seed 8";
pub const SYMPTOM: &str = "the archive lacks invoices";

const SCHEMA: &str = "
    create table invoices (id integer primary key, customer integer);
    create table archive (id integer primary key);
    create table progress as select 0 as last_customer, 0 as last_id";

/// Stores one invoice for each entry of `customers`. It can be repeated.
async fn create_invoices(customers: &[i32]) -> Result {
    let insert = "insert into invoices
                  select id, customer from unnest($1::int[]) with ordinality as new (customer, id)
                  on conflict do nothing";
    connect().await?.execute(insert, &[&customers]).await?;
    Ok(())
}

async fn export(version: Version) -> Result<String> {
    let is_remaining = match version {
        Faulty => "customer > last_customer",
        Fixed => "(customer, id) > (last_customer, last_id)",
    };
    let remaining = format!(
        "select customer, id from invoices, progress where {is_remaining} order by customer, id"
    );
    let db = connect().await?;
    for invoice in db.query(&remaining, &[]).await? {
        let customer: i32 = invoice.get("customer");
        let id: i32 = invoice.get("id");
        db.execute("insert into archive values ($1) on conflict do nothing", &[&id]).await?;
        let advance = "update progress set last_customer = $1, last_id = $2";
        db.execute(advance, &[&customer, &id]).await?;
    }
    Ok(ok())
}

async fn service(sim: Sim, version: Version) -> Result {
    start_postgres(sim, SCHEMA).await;
    start_api(sim, async move |_| export(version).await);
    sim.chaos(["db", "api"], Chaos::ANY);

    let customers = sim.input("customers", vec(1..25, 2..7));
    retry(sim, async || create_invoices(&customers).await).await?;
    call(sim, "export").await?;
    let archived = async || number("select count(*) from archive").await;
    settles(sim, SYMPTOM, customers.len() as i64, archived).await
}

tests!(crate::postgres::installed());
