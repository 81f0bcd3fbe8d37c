//! Variables, directories, the date and logs.

#![allow(unsafe_code, reason = "calls C functions")]

use std::env::var;
use std::time::UNIX_EPOCH;

use anatomy_cluster::{Result, sim};
use tokio::time::sleep;

use crate::{is_child, rerun, secs};

#[test]
fn hosts_inherit_variables_except_proxies_and_kubeconfig() {
    const NAMES: [&str; 5] = ["COLOUR", "SIZE", "https_proxy", "KUBECONFIG", "HOSTNAME"];
    if !is_child() {
        let mut child = rerun("environment::hosts_inherit_variables_except_proxies_and_kubeconfig");
        let output = child.envs(NAMES.map(|name| (name, "real"))).output().unwrap();
        return assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
    }
    let values = || NAMES.map(|name| var(name).unwrap_or_default());
    sim().run(async |sim| {
        sim.set_var("a", "SIZE", 3);
        sim.set_var("b", "https_proxy", "own");
        assert_eq!(sim.client("a", async move |_| Ok(values())).await?, ["real", "3", "", "", "a"]);
        assert_eq!(
            sim.client("b", async move |_| Ok(values())).await?,
            ["real", "real", "own", "", "b"]
        );
        assert_eq!(values(), ["real", "real", "", "", "real"]);
        Ok(())
    });
    assert_eq!(values(), ["real"; 5]);
}

#[test]
fn directory_survives_restarts_but_not_the_run() {
    let runs = sim().sweep(0..2, async |sim| {
        sim.host("db", async move |_| {
            let path = sim.dir("db").join("starts");
            let earlier = tokio::fs::read_to_string(&path).await.unwrap_or_default();
            Ok(tokio::fs::write(path, earlier + "x").await?)
        });
        // By then, Linux has written the file back.
        sleep(secs(31)).await;
        sim.power_off("db");
        sim.power_on("db");
        sleep(secs(1)).await;
        assert_eq!(std::fs::read_to_string(sim.dir("db").join("starts"))?, "xx");
        assert_eq!(std::fs::read_dir(sim.dir("other"))?.count(), 0);
        Ok(sim.dir("db"))
    });
    assert!(runs.iter().all(|run| !run.value.exists()));
}

#[test]
fn start_date_sets_the_wall_clock() {
    let run = sim().start_date("2026-06-01").run(async |_| Ok(UNIX_EPOCH.elapsed()?.as_secs()));
    assert_eq!(run.value, 1_780_272_000);
}

#[test]
fn host_sees_its_own_interface() {
    fn addresses() -> Vec<std::net::IpAddr> {
        let mut list = std::ptr::null_mut();
        // SAFETY: this follows getifaddrs(3), and the simulated interfaces have only IPv4.
        unsafe {
            assert_eq!(libc::getifaddrs(&raw mut list), 0);
            let entries = std::iter::successors(list.as_ref(), |it| it.ifa_next.as_ref());
            let raw = entries.map(|it| (*it.ifa_addr.cast::<libc::sockaddr_in>()).sin_addr.s_addr);
            let addresses = raw.map(|it| it.to_ne_bytes().into()).collect();
            libc::freeifaddrs(list);
            addresses
        }
    }
    sim().run(async |sim| {
        assert_eq!(
            sim.client("a", async |_| Ok(addresses())).await?,
            [[127, 0, 0, 1].into(), sim.ip("a")]
        );
        Ok(())
    });
}

#[test]
fn events_are_complete_or_fail() {
    let first_event = |count| {
        sim().try_run(async move |sim| {
            tracing::error!("lost a write");
            (0..count).for_each(|_| tracing::info!("request"));
            Ok(sim.events().remove(0).message)
        })
    };
    assert_eq!(first_event(5_000).unwrap().value, "lost a write");
    assert!(first_event(200_000).unwrap_err().message.contains("has not kept them all"));
}

#[test]
fn report_has_records_of_the_log_crate() {
    let failure = sim().capture_log_records().try_run(async |sim| {
        let app = async |_| -> Result {
            log::error!("from the log crate");
            Err("stop".into())
        };
        sim.client("app", app).await
    });
    let report = failure.unwrap_err().to_string();
    assert!(report.contains("ERROR app: from the log crate"), "{report}");
}

#[test]
fn eventually_returns_the_value_or_the_last_error() {
    sim().run(async |sim| {
        let check = async || Ok(sim.elapsed().checked_sub(secs(5)).ok_or("too early")?);
        let error = sim.eventually(secs(2), check).await.unwrap_err();
        assert_eq!(error.message(), "still failing after 2s: too early");
        assert!(sim.eventually(secs(10), check).await? < secs(1));
        let stuck = sim.eventually(secs(1), std::future::pending::<Result>).await.unwrap_err();
        assert_eq!(stuck.message(), "still failing after 1s: the check did not return");
        Ok(())
    });
}
