//! Tests of the user's `tracing` events.

use std::time::Duration;

use harness_sim::run;
use tokio::time::sleep;
use tracing::Instrument;

use crate::support::*;

#[test]
fn events_have_time_machine_and_span_fields_but_stay_outside_the_digest() {
    let with_lines = |count: u32| {
        run(machines(1, &["a"]), move |world| async move {
            let log = async move {
                sleep(Duration::from_secs(2)).await;
                (0..count).for_each(|line| tracing::warn!(line, "hello"));
                tracing::debug!("not kept");
                Ok(())
            };
            let traced = |_| log.instrument(tracing::info_span!("request", id = 7));
            world.start("a", "shop", traced).exited().await;
            Vec::from_iter(world.events().iter().map(ToString::to_string))
        })
    };
    let (none, many) = (with_lines(0), with_lines(1500));
    assert_eq!((none.digest, none.events), (many.digest, many.events));
    assert_eq!((none.result.len(), many.result.len()), (0, 1000));
    assert_eq!(many.result[999], "    2.000s WARN  a/shop: hello id=7 line=1499");
}

#[test]
fn long_values_are_truncated() {
    let report = run(machines(1, &["a"]), |world| async move {
        let text = "€".repeat(10_000);
        tracing::info!(text, "{text}");
        world.recent_logs()[0].to_string().len()
    });
    assert!((8000..8500).contains(&report.result), "{}", report.result);
}
