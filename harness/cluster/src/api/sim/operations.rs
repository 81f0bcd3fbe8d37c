//! Routine operations, and those that a search places.

use futures_util::FutureExt;

use super::Sim;
use crate::faults::active::faults;
use crate::faults::operations::{Operation, operations};
use crate::faults::random::random_chaos;
use crate::hosts::machines::machines;
use crate::hosts::names::names;
use crate::hosts::units::units;
use crate::model::error::Result;
use crate::model::naming::{TEST_HOST, check_name};
use crate::search::injector::injector;
use crate::search::injector::scribe::scribe;
#[cfg(feature = "programs")]
use crate::servers::programs::{Program, host, recipe};
use crate::state::conversations::conversations;
use crate::state::report::{Effect, Shown, report};

/// # Operations
impl Sim {
    /// Runs `operation` exactly once, at a moment that the run chooses.
    ///
    /// A [search](crate::Builder::search) starts it at its fault points, injects faults during it, and pins its moment.
    /// Under `run` and `sweep`, the seed chooses the moment. If it has not begun, then [`heal`](Self::heal), awaiting
    /// the returned handle, or the end of the test starts it. Operations run one at a time, and a search tries each
    /// order. An error fails the test.
    ///
    /// Call this after the set-up, beside [`chaos`](Self::chaos).
    ///
    /// ```
    /// anatomy_cluster::sim().run(async |sim| {
    ///     sim.host("blue", async |_| std::future::pending().await);
    ///     sim.host("green", async |_| std::future::pending().await);
    ///     sim.alias("api", "blue");
    ///     let switch = sim.meanwhile("switch", async move || Ok(sim.alias("api", "green")));
    ///     switch.await;
    ///     assert_eq!(sim.ip("api"), sim.ip("green"));
    ///     Ok(())
    /// });
    /// ```
    ///
    /// # Panics
    /// If the name is taken or would not be a valid host name, or if a host makes the call.
    #[track_caller]
    pub fn meanwhile(
        self,
        name: &str,
        operation: impl AsyncFnOnce() -> Result + 'static,
    ) -> Operation {
        check_name(name);
        assert!(units().caller().is_none(), "only the test itself can add an operation");
        crate::api::wiring::branch();
        conversations().name_requests();
        let operation = operations().add(name, async move { operation().await }.boxed_local());
        let entry = report().log(Shown::Always, format!("meanwhile {name}"), Effect::Known(true));
        match injector() {
            // The test's own calls are then the only points.
            Some(injector) if !injector.has_open_window() => {
                faults().add_chaos(entry, injector.open_window(entry, TEST_HOST.into(), &[]));
            }
            Some(_) => {}
            None => {
                if let Some(scribe) = scribe().filter(|it| !it.has_open_window()) {
                    drop(scribe.open_window(entry, TEST_HOST.into()));
                }
                random_chaos().place_operation(name);
            }
        }
        operation
    }

    /// Points a name at a host, for all later lookups. Open connections stay where they are.
    ///
    /// The name can be new, an earlier alias, or that of another host. Faults and other methods still mean the host
    /// of that name.
    ///
    /// # Panics
    /// If there is no such host, or the name is not a valid host name.
    #[track_caller]
    pub fn alias(self, name: &str, host: &str) {
        check_name(name);
        let known = machines().names();
        assert!(machines().contains(host), "unknown host {host:?}; expected one of {known:?}");
        names().point(name, host);
        report().note(format!("point {name} at {host}"));
    }

    /// Stops a host's [program](Self::program) gracefully, with 30 s of grace, and starts another with the same disk
    /// and address. If the old one had become ready, this waits until the new one is.
    ///
    /// The old one first runs for another second. A start takes no virtual time, so no request would otherwise meet the
    /// state between two steps of an upgrade.
    ///
    /// The new program's [files](Program::file) replace those on the disk, but it does not
    /// [prepare](Program::prepare) the disk again.
    ///
    /// # Panics
    /// If the host has no program.
    #[cfg(feature = "programs")]
    pub async fn replace(self, host: &str, program: impl Into<Program>) {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        host::replace(host, program.into()).await;
    }

    /// Makes a replica of [`Postgres`](crate::Postgres::replica_of) or [`Redis`](crate::Redis::replica_of) writable,
    /// also for its later starts. Use [`alias`](Self::alias) to lead clients to it.
    ///
    /// # Errors
    /// The host has no such server, or that is down or not ready.
    #[cfg(feature = "programs")]
    pub async fn promote(self, host: &str) -> Result {
        recipe::promote(host).await?;
        report().note(format!("promote {host}"));
        Ok(())
    }
}
