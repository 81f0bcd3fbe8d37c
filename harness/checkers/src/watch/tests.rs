//! For each guarantee, watches that satisfy it and watches that violate it.

use anatomy_proto::etcdserverpb::watch_create_request::FilterType;
use anatomy_proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use anatomy_proto::mvccpb::event::EventType;
use anatomy_proto::mvccpb::{Event, KeyValue};
use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::{History, Watch, check};

fn pair(key: &'static str, revision: i64) -> KeyValue {
    KeyValue {
        key: Bytes::from(key),
        value: Bytes::from(format!("v{revision}")),
        mod_revision: revision,
        ..KeyValue::default()
    }
}

fn put(key: &'static str, revision: i64) -> Event {
    Event { r#type: EventType::Put as i32, kv: Some(pair(key, revision)), prev_kv: None }
}

fn delete(key: &'static str, revision: i64) -> Event {
    let kv = KeyValue { value: Bytes::new(), ..pair(key, revision) };
    Event { r#type: EventType::Delete as i32, kv: Some(kv), prev_kv: None }
}

/// The events of revisions 2 to 7. Revision 4 is a transaction.
fn events() -> Vec<Event> {
    vec![
        put("a", 2),
        put("b", 3),
        put("a", 4),
        put("b", 4),
        delete("b", 5),
        put("c", 6),
        put("a", 7),
    ]
}

fn history() -> History {
    History::new(2, events())
}

fn list(events: &[Event]) -> WatchResponse {
    let revision = events.iter().map(super::revision).max().unwrap_or(0);
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    WatchResponse { header, events: events.to_vec(), ..WatchResponse::default() }
}

fn progress(revision: i64) -> WatchResponse {
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    WatchResponse { header, ..WatchResponse::default() }
}

/// A watch on all keys from a revision on.
fn all_from(start_revision: i64, responses: Vec<WatchResponse>) -> Watch {
    let request = WatchCreateRequest {
        key: Bytes::from_static(b"\0"),
        range_end: Bytes::from_static(b"\0"),
        start_revision,
        ..WatchCreateRequest::default()
    };
    Watch { name: "w".to_owned(), request, responses, complete_until: None }
}

fn texts(watch: &Watch) -> Vec<String> {
    check(watch, &history()).into_iter().map(|violation| violation.text).collect()
}

#[track_caller]
fn accept(watch: &Watch) {
    assert_eq!(texts(watch), [""; 0]);
}

#[track_caller]
fn reject(watch: &Watch, text: &str) {
    let texts = texts(watch);
    assert!(texts.iter().any(|found| found == text), "{texts:#?}");
}

#[test]
fn watch_with_all_events_in_order_is_accepted() {
    let events = events();
    accept(&all_from(2, vec![list(&events)]));
    let split = vec![list(&events[..2]), list(&events[2..4]), list(&events[4..]), progress(7)];
    accept(&all_from(2, split.clone()));
    accept(&all_from(0, split[1..].to_vec()));
    accept(&all_from(9, vec![]));
}

#[test]
fn event_after_a_later_revision_is_reported() {
    let watch = all_from(2, vec![list(&[put("a", 2), put("c", 6)]), list(&[put("b", 3)])]);
    reject(&watch, "w is not ordered: put b=v3 at revision 3 arrived after revision 6");
}

#[test]
fn event_that_arrives_twice_is_reported() {
    let watch = all_from(2, vec![list(&[put("a", 2)]), list(&[put("a", 2)])]);
    reject(&watch, "w is not unique: put a=v2 at revision 2 arrived twice");
}

#[test]
fn missing_event_is_reported() {
    let watch = all_from(2, vec![list(&[put("a", 2)]), list(&[put("a", 4), put("b", 4)])]);
    reject(&watch, "w is not reliable: put b=v3 at revision 3 is missing, but revision 4 arrived");
}

#[test]
fn last_events_may_be_missing_unless_the_watch_had_time() {
    let cut_short = all_from(2, vec![list(&events()[..6])]);
    accept(&cut_short);
    let waited = Watch { complete_until: Some(7), ..cut_short };
    let text = "w is not reliable: put a=v7 at revision 7 is missing at the end of the run";
    reject(&waited, text);
    let silent = Watch { complete_until: Some(7), ..all_from(7, vec![]) };
    reject(&silent, text);
}

#[test]
fn revision_in_two_lists_is_reported() {
    let events = events();
    let watch = all_from(2, vec![list(&events[..3]), list(&events[3..])]);
    reject(
        &watch,
        "w is not atomic: a response contains revision 4 without put b=v4 at revision 4",
    );
    let unknown = check(&watch, &History::new(8, []));
    assert_eq!(unknown[0].text, "w is not atomic: revision 4 arrived in two separate responses");
}

#[test]
fn fragments_of_a_list_are_joined() {
    let events = events();
    let first = WatchResponse { fragment: true, ..list(&events[..3]) };
    accept(&all_from(2, vec![first, list(&events[3..])]));
}

#[test]
fn watch_that_resumes_too_late_or_too_early_is_reported() {
    let watch = all_from(3, vec![list(&events()[2..])]);
    reject(
        &watch,
        "w is not resumable: the watch from 3 began with revision 4 instead of put b=v3 at \
         revision 3",
    );
    let watch = all_from(3, vec![list(&events())]);
    reject(&watch, "w is not resumable: put a=v2 at revision 2 arrived, but the watch starts at 3");
}

#[test]
fn compaction_cancels_a_watch_only_if_it_needs_compacted_revisions() {
    let ended = |compact_revision| WatchResponse {
        canceled: true,
        compact_revision,
        ..WatchResponse::default()
    };
    accept(&all_from(2, vec![list(&events()[..1]), ended(6)]));
    let watch = all_from(2, vec![list(&events()[..5]), ended(5)]);
    reject(
        &watch,
        "w is not resumable: it was canceled because of the compaction at 5, but had already reached 6",
    );
}

#[test]
fn progress_before_its_events_is_reported() {
    let events = events();
    let watch = all_from(2, vec![list(&events[..2]), progress(4), list(&events[2..])]);
    reject(&watch, "w is not bookmarkable: progress to 4 arrived before put a=v4 at revision 4");
    // The order of the responses shows this without a history.
    let unknown = check(&watch, &History::new(8, []));
    let text = "w is not bookmarkable: put a=v4 at revision 4 arrived after progress to 4";
    assert_eq!(unknown[0].text, text);
}

#[test]
fn event_of_another_key_or_kind_is_reported() {
    let mut watch = all_from(2, vec![list(&[put("a", 2)]), list(&[put("a", 4)])]);
    watch.request.key = Bytes::from("a");
    watch.request.range_end = Bytes::new();
    accept(&watch);
    watch.request.key = Bytes::from("b");
    reject(&watch, "w is not filtered: put a=v2 at revision 2 was not requested");
    let mut watch = all_from(5, vec![list(&[delete("b", 5)])]);
    accept(&watch);
    watch.request.filters = vec![FilterType::Nodelete as i32];
    reject(&watch, "w is not filtered: delete b at revision 5 was not requested");
    watch.responses = vec![list(&[put("c", 6)])];
    accept(&watch);
}

#[test]
fn wrong_previous_pair_is_reported() {
    let with = |previous: Option<KeyValue>| {
        let event = Event { prev_kv: previous, ..put("a", 7) };
        let mut watch = all_from(7, vec![list(&[event])]);
        watch.request.prev_kv = true;
        watch
    };
    accept(&with(Some(pair("a", 4))));
    reject(
        &with(Some(pair("a", 2))),
        "w is not correct about previous values: the prev_kv of put a=v7 at revision 7 is v2 \
         at revision 2 instead of v4 at revision 4",
    );
    reject(
        &with(Some(pair("a", 9))),
        "w is not correct about previous values: the prev_kv of put a=v7 at revision 7 is v9 \
         at revision 9 instead of v4 at revision 4",
    );
    let none = "w is not correct about previous values: the prev_kv of put a=v7 at revision 7 \
                is none instead of v4 at revision 4";
    reject(&with(None), none);
    let compacted = check(&with(None), &history().compacted(7));
    assert!(compacted.is_empty(), "{compacted:?}");
    let mut not_requested = with(Some(pair("a", 4)));
    not_requested.request.prev_kv = false;
    reject(
        &not_requested,
        "w is not correct about previous values: put a=v7 at revision 7 has a prev_kv that was not requested",
    );
}

#[test]
fn first_put_and_put_after_deletion_have_no_previous_pair() {
    let events = vec![put("a", 2), delete("a", 3), put("a", 4)];
    let history = History::new(2, events.clone());
    let mut events = events;
    events[1].prev_kv = Some(pair("a", 2));
    let mut watch = all_from(2, vec![list(&events)]);
    watch.request.prev_kv = true;
    assert_eq!(check(&watch, &history), []);
}

#[test]
fn unrecorded_deletion_explains_a_missing_previous_pair_only_for_a_new_key() {
    let made = |created: i64| {
        let kv = KeyValue { create_revision: created, ..pair("a", 7) };
        let mut watch = all_from(7, vec![list(&[Event { kv: Some(kv), ..put("a", 7) }])]);
        watch.request.prev_kv = true;
        watch
    };
    let recorded = |revisions: &[i64]| {
        let mut events = vec![put("a", 4)];
        events.extend(revisions.iter().map(|at| put("c", *at)));
        events.extend(made(7).events().cloned());
        History::new(4, events)
    };
    assert_eq!(check(&made(7), &recorded(&[5])), []);
    // No revision is left in which the key could have been deleted.
    assert_eq!(check(&made(7), &recorded(&[5, 6])).len(), 1);
    // The put says that the key existed.
    let kept = check(&made(4), &recorded(&[5]));
    assert!(kept.iter().any(|found| found.text.contains("is none instead")), "{kept:?}");
}

#[test]
fn event_that_is_not_in_the_history_is_reported() {
    let watch = all_from(2, vec![list(&[put("a", 2)]), list(&[put("x", 3), put("b", 3)])]);
    reject(&watch, "w is not genuine: put x=v3 at revision 3 never happened");
    let mut other = put("a", 2);
    other.kv.as_mut().expect("a pair").value = Bytes::from("other");
    reject(
        &all_from(2, vec![list(&[other])]),
        "w is not genuine: put a=other at revision 2 arrived instead of put a=v2 at revision 2",
    );
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn lists_that_end_between_revisions_are_accepted_and_each_loss_is_reported(
        cuts in prop::collection::btree_set(prop_oneof![Just(1usize), Just(2), 4..7usize], 0..5),
        start in 2..8i64,
        lost in 0..7usize,
    ) {
        let events = events();
        let requested = |event: &Event| super::revision(event) >= start;
        let mut lists: Vec<Vec<Event>> = Vec::new();
        let ends = cuts.iter().copied().chain([events.len()]);
        let mut from = 0;
        for to in ends {
            lists.push(events[from..to].iter().filter(|event| requested(event)).cloned().collect());
            from = to;
        }
        lists.retain(|list| !list.is_empty());
        let responses = |lists: &[Vec<Event>]| lists.iter().map(|events| list(events)).collect();
        let whole = Watch { complete_until: Some(7), ..all_from(start, responses(&lists)) };
        prop_assert_eq!(check(&whole, &history()), []);
        let gone = &events[lost];
        if requested(gone) {
            lists.iter_mut().for_each(|list| list.retain(|event| event != gone));
            let torn = Watch { complete_until: Some(7), ..all_from(start, responses(&lists)) };
            prop_assert!(!check(&torn, &history()).is_empty());
        }
    }
}
