//! Datagrams under the faults of the network.

use std::future::poll_fn;
use std::time::Duration;

use harness_env::net::Arrival;
use harness_sim::{Fault, Link, World, run};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::support::{PORT, address, machines, on, side};

/// Sends the numbers below 200 from `a` to `b`, 20 at a time, under a fault that ends after half of them. Returns the
/// numbers that arrive, and the effects of the fault.
fn received(fault: Fault) -> (Vec<u8>, u64) {
    let director = |world: World| async move {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let (from, to) = (address(world, "a"), address(world, "b"));
        world.start("b", "reader", move |env| async move {
            let port = env.bind_datagrams(PORT).unwrap();
            while let Arrival::Datagram(seen, bytes) = poll_fn(|it| port.poll_receive(it)).await {
                assert_eq!(seen, from);
                sender.send(bytes[0]).unwrap();
            }
            Ok(())
        });
        let fault = world.begin(fault);
        world.start("a", "writer", move |env| async move {
            let port = env.bind_datagrams(PORT).unwrap();
            for number in 0..200_u8 {
                if number.is_multiple_of(20) {
                    sleep(Duration::from_secs(1)).await;
                }
                port.send(to, vec![number]);
            }
            Ok(())
        });
        sleep(Duration::from_millis(5500)).await;
        world.end(fault);
        sleep(Duration::from_secs(10)).await;
        (Vec::from_iter(std::iter::from_fn(|| receiver.try_recv().ok())), world.faults()[0].effects)
    };
    run(machines(1, &["a", "b"]), director).result
}

#[test]
fn partition_loses_datagrams_and_hold_delays_them() {
    let (from, to, both_ways) = (side("a"), side("b"), false);
    let partition = Fault::Partition { from: from.clone(), to: to.clone(), both_ways };
    assert_eq!(received(partition), (Vec::from_iter(100..200), 100));
    let reverse = Fault::Partition { from: to.clone(), to: from.clone(), both_ways };
    assert_eq!(received(reverse), (Vec::from_iter(0..200), 0));
    assert_eq!(received(Fault::Hold { from, to, both_ways }), (Vec::from_iter(0..200), 100));
}

#[test]
fn lossy_link_loses_its_share_and_slow_link_reorders() {
    let (numbers, _) = received(Fault::Loss { from: side("a"), to: side("b"), rate: 0.3 });
    assert!((155..185).contains(&numbers.len()) && numbers.ends_with(&Vec::from_iter(100..200)));
    let link = Link { jitter: Duration::from_millis(50), ..Link::WITHIN_ZONE };
    let (numbers, _) = received(Fault::Degrade { from: side("a"), to: side("b"), link });
    assert!(numbers.len() == 200 && !numbers[..100].is_sorted() && numbers[100..].is_sorted());
}

#[test]
fn closed_port_refuses_and_machine_without_power_is_silent() {
    run(machines(1, &["a", "b"]), |world| async move {
        let to = address(world, "b");
        let ask = move |env: harness_env::Env| async move {
            let port = env.bind_datagrams(PORT).unwrap();
            assert!(env.bind_datagrams(PORT).is_err());
            port.send(to, Vec::new());
            timeout(Duration::from_secs(1), poll_fn(|it| port.poll_receive(it))).await.ok()
        };
        assert_eq!(on(world, "a", ask).await, Some(Arrival::Refusal(to)));
        world.power_off("b");
        assert_eq!(on(world, "a", ask).await, None);
    });
}
