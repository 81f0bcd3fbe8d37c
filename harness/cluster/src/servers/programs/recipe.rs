//! What an administrator does to the servers of [`Postgres`](super::Postgres) and [`Redis`](super::Redis): a
//! promotion, and the planned switch of [`Chaos::Failover`](crate::Chaos::Failover).
//!
//! After a failover, both servers run on one host. The old one keeps its address and its connections, and the new one
//! gets another address, the host's name and the data.

use std::io;
use std::path::Path;
use std::time::Duration;

use harness_sim::posix::unsimulated;
use harness_sim::{Fault, Side};
use harness_vtime::{Disk, copy_files};
use send_wrapper::SendWrapper;
use tokio::time::timeout;

use super::drives::programs;
use super::exec;
use crate::hosts::machines::machines;
use crate::hosts::units::units;
use crate::state::disturbance::Lasting;
use crate::state::report::report;
use crate::state::world;

/// A server that takes longer for a step has met another fault.
const STEP_LIMIT: Duration = Duration::from_secs(20);
const POSTGRES_DATA: &str = "postgres";
const POSTGRES_OVERRIDES: &str = "postgres/postgresql.auto.conf";

/// The sessions that have begun to write.
const WRITERS: &str = "pg_locks where pid <> pg_backend_pid() and locktype in ('relation', 'transactionid') \
                       and mode not in ('AccessShareLock', 'RowShareLock')";
/// `BEGIN READ WRITE` overrides the server's default, which it could not on a standby. These triggers make the server
/// refuse the writes of such a transaction too.
const GUARDS: &str = "
    begin read write;
    create schema anatomy_failover;
    create function anatomy_failover.refuse() returns trigger language plpgsql as $$ begin
        set transaction read only;
        execute format(case tg_op when 'INSERT' then 'insert into %s default values'
                                  when 'UPDATE' then 'update %s set %I = default'
                                  when 'DELETE' then 'delete from %s' else 'truncate %s' end, tg_relid::regclass,
                       (select min(attname::text) from pg_attribute where attrelid = tg_relid and attnum > 0 and not attisdropped));
    end $$;
    do $$ declare name regclass; begin
        for name in select oid from pg_class where relkind in ('r', 'p') and relpersistence <> 't' and oid >= 16384 loop
            execute format('create trigger anatomy_failover before insert or update or delete or truncate on %s
                            for each statement execute procedure anatomy_failover.refuse()', name);
        end loop;
    end $$;
    commit";

#[derive(Clone, Debug)]
pub(super) struct Recipe {
    pub server: Server,
    /// The command line of its client, which reaches it from its own host.
    pub client: Vec<String>,
    /// The host that it replicates.
    pub primary: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Server {
    Postgres,
    Redis { port: String, password: String },
}

/// A running server, as its administrator reaches it.
struct Session {
    host: String,
    recipe: Recipe,
}

/// Returns whether a host runs one of these servers.
pub(crate) fn is_recipe(host: &str) -> bool {
    Session::of(host).is_some()
}

/// A test that has replicas of its own has its own way to switch.
pub(crate) fn can_fail_over(host: &str) -> bool {
    let hosts = &programs().hosts;
    let is_replicated = hosts.borrow().values().any(|program| {
        program.recipe.as_ref().is_some_and(|it| it.primary.as_deref() == Some(host))
    });
    !is_replicated && Session::of(host).is_some_and(|it| it.recipe.primary.is_none())
}

pub(crate) async fn promote(host: &str) -> Result<(), String> {
    let session = Session::of(host).ok_or(format!("{host} runs neither `Postgres` nor `Redis`"))?;
    match session.recipe.server {
        Server::Postgres => {
            let promote = "select not pg_is_in_recovery() or pg_promote()";
            let is_promoted = session.call(&["-c", promote]).await?.trim() == "t";
            is_promoted.then_some(()).ok_or(format!("{host} is still a standby"))
        }
        Server::Redis { .. } => {
            session.command(&["REPLICAOF", "NO", "ONE"]).await?;
            session.command(&["CONFIG", "REWRITE"]).await?;
            programs().flush(Some(host));
            Ok(())
        }
    }
}

/// Returns whether it has begun. It goes on whatever the test does.
pub(crate) fn fail_over(host: &str) -> bool {
    let session = Session::of(host).filter(|_| can_fail_over(host) && exec::is_running(host));
    let Some(session) =
        session.filter(|_| programs().switching.borrow_mut().insert(host.to_owned()))
    else {
        return false;
    };
    let lasting = Lasting::begin(None);
    world().spawn(SendWrapper::new(async move {
        session.switch().await;
        programs().switching.borrow_mut().remove(&session.host);
        drop(lasting);
    }));
    true
}

impl Session {
    fn of(host: &str) -> Option<Self> {
        let recipe = programs().hosts.borrow().get(host)?.recipe.clone()?;
        Some(Session { host: host.to_owned(), recipe })
    }

    async fn call(&self, arguments: &[&str]) -> Result<String, String> {
        let words =
            self.recipe.client.iter().cloned().chain(arguments.iter().map(|it| it.to_string()));
        let result = timeout(STEP_LIMIT, exec::run(&self.host, words.collect())).await;
        result.map_err(|_| format!("the server on {} does not answer", self.host))?
    }

    /// Redis's client also succeeds if it gets an error.
    async fn command(&self, words: &[&str]) -> Result<(), String> {
        let reply = self.call(words).await?;
        if reply.starts_with("OK") {
            Ok(())
        } else {
            Err(format!("{}: {}", self.host, reply.trim()))
        }
    }

    async fn switch(&self) {
        let (host, unit) = (&self.host, units().of_host(&self.host).expect("it has a program"));
        let (old, mut hold) = (unit.process(), None);
        let disk = programs().disk_of(host);
        let overrides = disk.path().join(POSTGRES_OVERRIDES);
        let usual = unsimulated(|| std::fs::read(&overrides));
        let result = match &self.recipe.server {
            Server::Redis { port, password } => self.demote_redis(port, password).await,
            Server::Postgres => {
                let hold_requests = || {
                    let to = Side::Machine(host.clone());
                    hold =
                        Some(world().begin(Fault::Hold { from: Side::All, to, both_ways: false }));
                };
                self.demote_postgres(&disk, hold_requests).await
            }
        };
        // A server that has met another fault is fenced off, and the new one starts from its files as they are.
        if result.is_err() || unit.process().id != old.id {
            world().kill(&unit.process());
        }
        disk.flush();
        _ = usual.and_then(|content| unsimulated(|| std::fs::write(&overrides, content)));
        machines().move_at_next_start(host);
        units().supersede(&unit);
        hold.into_iter().for_each(|hold| world().end(hold));
        report().detail(match result {
            Ok(()) => format!("{host} leads to a new server, and the old one is read-only"),
            Err(error) => {
                format!("{host} leads to a new server, and the old one is stopped: {error}")
            }
        });
    }

    /// Leaves the files to the new server, which the old one then replicates.
    async fn demote_redis(&self, port: &str, password: &str) -> Result<(), String> {
        let new = machines().next_address(&self.host).to_string();
        self.command(&["CONFIG", "SET", "masterauth", password]).await?;
        self.command(&["REPLICAOF", &new, port]).await?;
        self.command(&["SAVE"]).await?;
        for [name, value] in [["appendonly", "no"], ["save", ""], ["repl-diskless-load", "swapdb"]]
        {
            self.command(&["CONFIG", "SET", name, value]).await?;
        }
        Ok(())
    }

    async fn demote_postgres(
        &self,
        disk: &Disk,
        hold_requests: impl FnOnce(),
    ) -> Result<(), String> {
        let wait = format!(
            "do $$ begin for step in 1..100 loop exit when not exists (select from {WRITERS}); \
             perform pg_sleep(0.05); end loop; end $$"
        );
        let read_only = "alter system set default_transaction_read_only = on";
        self.call(&["-c", read_only, "-c", "select pg_reload_conf()", "-c", &wait]).await?;
        hold_requests();
        let end = format!("select pg_terminate_backend(pid) from {WRITERS}");
        let list = "select datname from pg_database where not datistemplate";
        self.call(&["-c", &end, "-c", &wait, "-c", "checkpoint"]).await?;
        let databases = self.call(&["-c", list]).await?;
        disk.flush();
        unsimulated(|| hand_over(&disk.path())).map_err(|error| error.to_string())?;
        for database in databases.lines() {
            self.call(&["-d", database, "-c", GUARDS]).await?;
        }
        Ok(())
    }
}

/// The old server finds its files through its working directory, so it follows them to their new name.
fn hand_over(disk: &Path) -> io::Result<()> {
    let names = (1..).map(|number| disk.join(format!("{POSTGRES_DATA}.demoted-{number}")));
    let (data, old) = (disk.join(POSTGRES_DATA), names.into_iter().find(|it| !it.exists()));
    let old = old.expect("the numbers do not end");
    std::fs::rename(&data, &old)?;
    copy_files(&old, &data)?;
    std::fs::set_permissions(&data, old.metadata()?.permissions())
}
