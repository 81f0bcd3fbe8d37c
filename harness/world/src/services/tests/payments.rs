//! Tests of card payments and stand-in.

use std::time::Duration;

use harness_env::WallTime;
use harness_sim::{Report, run};
use tokio::time::sleep;

use super::support::*;
use crate::services::payments::payment::Approver;

fn seconds(s: u64) -> Duration {
    Duration::from_secs(s)
}

fn kinds<T>(report: &Report<T>, machine: &str) -> Vec<String> {
    let logged = report.events.iter().filter(|event| event.machine == machine);
    logged.map(|event| event.kind.clone()).collect()
}

#[test]
fn healthy_bank_serves_every_journey_and_logs_nothing() {
    let report = run(machines(1), |world| async move {
        let bank = Bank::start(world, true);
        let clients = bank.start_clients();
        sleep(seconds(300)).await;
        let books = bank.stop_clients(clients).await;
        for journey in workload().journeys.iter() {
            let (sent, ok) = bank.success_counts(&journey.name, 0, 299);
            let expected = journey.rate * 299.0;
            assert_eq!(sent, ok, "{}", journey.name);
            assert!((sent as f64 - expected).abs() < expected / 3.0, "{sent} of {expected}");
        }
        assert_eq!(bank.violations(&books), []);
        assert!(bank.history.acknowledged().iter().all(|payment| payment.by == Approver::Cluster));
        assert!(books.booked.len() > 1500 && books.advices.is_empty());
    });
    assert!(report.events.is_empty(), "unexpected events: {:?}", report.events);
}

#[test]
fn stand_in_approves_cards_without_their_processor_and_books_each_once() {
    let report = run(machines(2), |world| async move {
        let bank = Bank::start(world, true);
        let clients = bank.start_clients();
        sleep(seconds(30)).await;
        bank.kill("card-processor");
        sleep(seconds(120)).await;
        bank.start_service("card-processor");
        sleep(seconds(60)).await;
        let books = bank.stop_clients(clients).await;
        let (sent, ok) = bank.success_counts("card-payment", 0, 210);
        assert!(sent > 300 && ok == sent, "{ok} of {sent}");
        assert_eq!(bank.violations(&books), []);
        assert_eq!(books.advices, []);
        let acknowledged = bank.history.acknowledged();
        assert!(
            acknowledged.iter().filter(|payment| payment.by == Approver::StandIn).count() > 150
        );
        assert_eq!(
            bank.success_counts("app-feed", 0, 210).0,
            bank.success_counts("app-feed", 0, 210).1
        );
    });
    for centre in ["dc-1", "dc-2"] {
        assert_eq!(kinds(&report, centre), ["standin.on", "standin.off", "reconciled"]);
    }
}

#[test]
fn cards_fail_without_their_processor_if_stand_in_is_off() {
    let report = run(machines(3), |world| async move {
        let bank = Bank::start(world, false);
        let clients = bank.start_clients();
        sleep(seconds(30)).await;
        bank.kill("card-processor");
        sleep(seconds(60)).await;
        bank.start_service("card-processor");
        sleep(seconds(30)).await;
        let books = bank.stop_clients(clients).await;
        let (sent, ok) = bank.success_counts("card-payment", 31, 89);
        assert!(sent > 50 && ok == 0, "{ok} of {sent}");
        let (sent, ok) = bank.success_counts("card-payment", 91, 119);
        assert!(sent > 20 && ok == sent, "{ok} of {sent}");
        assert_eq!(bank.violations(&books), []);
    });
    assert_eq!(kinds(&report, "dc-1"), [""; 0]);
}

#[test]
fn stand_in_takes_over_from_a_ledger_that_hangs() {
    run(machines(4), |world| async move {
        let bank = Bank::start(world, true);
        let clients = bank.start_clients();
        sleep(seconds(30)).await;
        world.pause(&bank.service("ledger"));
        sleep(seconds(60)).await;
        world.resume(&bank.service("ledger"));
        sleep(seconds(60)).await;
        let books = bank.stop_clients(clients).await;
        let (sent, ok) = bank.success_counts("card-payment", 0, 150);
        assert!(sent > 200 && ok == sent, "{ok} of {sent}");
        let (sent, ok) = bank.success_counts("current-payment", 31, 70);
        assert!(sent > 40 && ok == 0, "this journey has no stand-in: {ok} of {sent}");
        // A payment that timed out may have been booked when the ledger resumed. The replay must
        // not book it again.
        assert_eq!(bank.violations(&books), []);
        assert_eq!(books.advices, []);
    });
}

#[test]
fn data_centre_loses_no_payment_in_a_power_loss() {
    let report = run(machines(5), |world| async move {
        let bank = Bank::start(world, true);
        let clients = bank.start_clients();
        sleep(seconds(10)).await;
        bank.kill("card-processor");
        sleep(seconds(60)).await;
        world.power_off("dc-1");
        sleep(seconds(60)).await;
        world.power_on("dc-1");
        bank.start_centre("dc-1");
        sleep(seconds(30)).await;
        bank.start_service("card-processor");
        sleep(seconds(60)).await;
        let books = bank.stop_clients(clients).await;
        // The card network uses the other data centre.
        let (sent, ok) = bank.success_counts("card-payment", 0, 220);
        assert!(sent > 350 && ok == sent, "{ok} of {sent}");
        assert_eq!(bank.violations(&books), []);
        assert_eq!(books.advices, []);
    });
    let logged = kinds(&report, "dc-1");
    assert_eq!(logged.last().map(String::as_str), Some("reconciled"), "{logged:?}");
}

#[test]
fn checker_accepts_unreplayed_payments_and_finds_a_lost_one() {
    run(machines(6), |world| async move {
        let bank = Bank::start(world, true);
        let clients = bank.start_clients();
        bank.kill("card-processor");
        sleep(seconds(60)).await;
        let mut books = bank.stop_clients(clients).await;
        assert!(books.advices.len() > 80);
        assert_eq!(bank.violations(&books), []);
        let lost = books.advices.pop().expect("there are some");
        let found = bank.violations(&books);
        assert_eq!(found.len(), 1, "the checker can fail");
        assert!(found[0].text.starts_with(&lost.id));
    });
}

#[test]
fn run_of_the_bank_depends_only_on_its_seed() {
    let day = |seed| {
        let report = run(machines(seed), |world| async move {
            let bank = Bank::start(world, true);
            let _doors = bank.start_clients();
            sleep(seconds(20)).await;
            bank.kill("card-processor");
            sleep(seconds(20)).await;
            bank.start_service("card-processor");
            sleep(seconds(20)).await;
            let samples = bank.history.samples.all(WallTime(0));
            samples
                .iter()
                .map(|s| (s.journey.to_string(), s.at.to_bits(), s.ok))
                .collect::<Vec<_>>()
        });
        (report.digest, report.result)
    };
    assert_eq!(day(7), day(7));
    assert_ne!(day(7).0, day(8).0);
}
