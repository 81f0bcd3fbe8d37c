use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;
use crate::model::inputs::Shrunk;

fn has_peer(call: &Call) -> bool {
    matches!(call, Call::WriteTo(_) | Call::ReadFrom(_) | Call::MessageFrom(_))
}

fn faults() -> impl Strategy<Value = Fault> {
    let names = || {
        select(&["a", "on", "after", "containing", "web#2", "db.eu-1"][..]).prop_map(str::to_owned)
    };
    let durations = || (0..200_u64).prop_map(|it| Duration::from_millis(it * 250));
    let calls = prop_oneof![
        names().prop_map(Call::WriteTo),
        names().prop_map(Call::ReadFrom),
        Just(Call::Sync),
        Just(Call::DuringSync),
        Just(Call::FileChange),
        Just(Call::AfterFileChange),
        Just(Call::Lookup)
    ];
    let moments = prop_oneof![
        durations().prop_map(Moment::Time),
        (1..200_u32, calls).prop_map(|(nth, call)| Moment::Call(nth, call)),
        Just(Moment::DuringPrevious),
    ];
    let victims = prop_oneof![names(), Just("etcd on etcd-2".to_owned())];
    let words = select(&["", "COMMIT", "POST for containing", "a.B/C", "PUT /in/*"][..]);
    let files = prop::option::of(select(&["of", "wal/*.log", "."][..]));
    let places = (victims, names(), moments, any::<[bool; 2]>());
    (select(Action::ALL), places, words, files, durations()).prop_map(
        |(action, (victim, peer, moment, [is_incoming, is_sql]), words, file, duration)| {
            let message = if is_incoming { Call::MessageFrom } else { Call::WriteTo };
            let at_message = Moment::Call(2, message(peer.clone()));
            let moment = if action.traits().needs_message { at_message } else { moment };
            let point = if is_sql { "lock in main.(*Pool).Take" } else { "write" };
            let at_point = Moment::Call(3, Call::Point(point.to_owned()));
            let moment = if action == Action::Stall { at_point } else { moment };
            let has_message = matches!(&moment, Moment::Call(_, call) if has_peer(call));
            let has_file =
                !has_message && matches!(&moment, Moment::Call(_, call) if !matches!(call, Call::Lookup | Call::Point(_)));
            let is_name = has_message && words.contains('/');
            let (moment, words, words_are_in) = match moment {
                Moment::Call(nth, call) if is_name && action.can_aim_at_stream() => {
                    let call = Call::Stream(Box::new(call), words.to_owned());
                    (Moment::Call(nth, call), vec![], WordsIn::Bytes)
                }
                _ if is_name => (moment, vec![words.to_owned()], WordsIn::Call),
                _ if !has_message || words.is_empty() => (moment, vec![], WordsIn::Bytes),
                _ => {
                    let place = if is_sql { WordsIn::Sql } else { WordsIn::Bytes };
                    (moment, words.split(' ').map(str::to_owned).collect(), place)
                }
            };
            Fault {
                action,
                victim,
                peer: action.traits().peer_word.map(|_| peer),
                moment,
                words_are_in,
                words,
                file: file.filter(|_| has_file).map(str::to_owned),
                duration,
                ending: match () {
                    () if duration.is_zero() || !is_incoming => Ending::OnTime,
                    () if action == Action::Stall && is_sql => Ending::AfterRival,
                    () => Ending::Early,
                },
            }
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn text_is_read_back_however_it_is_pasted(
        faults in prop::collection::vec(faults(), 0..4),
        splits_reads: bool,
        yields_at_locks: bool,
        watches_threads: bool,
        damage in prop::option::of(select(&Damage::ALL[..])),
        seed: Option<u64>,
        (input_seed, preemption) in (any::<Option<u64>>(), prop::option::of(0..=100_u8)),
        (skipped, levels) in (prop::collection::btree_set("[a-z]-[0-9]", 0..3), prop::collection::vec(("[a-z]", "1s|a = b|é"), 0..3)),
        crossing in prop::option::of((1_000_000..7_000_000_000_i64, 0..100_000_u64)),
        shrunk in prop::collection::btree_map("seed|input|a b|é-1", any::<(Vec<bool>, Option<u32>)>(), 0..3),
    ) {
        let shrunk = shrunk.into_iter().map(|(name, (verdicts, checksum))| (name, Shrunk { verdicts, checksum }));
        let inputs = Inputs { seed: input_seed, shrunk: shrunk.collect() };
        let crossing = crossing.map(|(second, millis)| Crossing { second, after: Duration::from_millis(millis) });
        let schedule = Schedule { faults, splits_reads, yields_at_locks, watches_threads, damage, seed, inputs, crossing, preemption, skipped, levels };
        let pasted = format!("\u{feff}\r\n  {} ;", schedule.items().join("\r\n\t").replace(' ', "  "));
        for text in [schedule.to_string(), schedule.one_line(), pasted] {
            prop_assert_eq!(text.parse(), Ok(schedule.clone()));
        }
    }
}

#[test]
fn error_names_the_invalid_item() {
    for item in [
        "",
        "kill a",
        "stop a after its 1st sync",
        "kill a after its 0th sync",
        "kill a after its 1st sync, for 5",
        "kill a on",
        "seed x",
        "reach 2028-01-01 after 1s",
        "reach 1969-01-01T00:00:00Z after 1s",
        "kill a after its 1st sync, until a rival has passed, for at most 1s",
        "input seed",
        "input a 8",
        "input a 0/1",
        "input a 8/xyz",
        "input it's 8/1",
        "partition a after its 1st sync",
        "kill a after its 1st sync containing COMMIT",
        "kill a after its 1st read from b containing",
        "kill a during its 1st change of b",
        "hold a after its 1st write to b",
        "hold the 1st message from a from b",
        "kill the 1st message from a to b",
        "kill a after its 1st sync of it's",
    ] {
        assert_eq!(item.parse::<Schedule>(), Err(InvalidSchedule { item: item.to_owned() }));
    }
}

#[test]
fn ordinals_are_english() {
    assert_eq!(
        [1, 2, 3, 4, 11, 22, 113].map(ordinal),
        ["1st", "2nd", "3rd", "4th", "11th", "22nd", "113th"]
    );
}

#[test]
fn error_names_the_wrong_part() {
    for (text, expected) in [
        ("kil a at the start of chaos", "no known action"),
        ("kill a at the start of chaos, for 1.5s", "its duration"),
        ("kill a after its first sync, for 1s", "`kill` lacks a valid target or moment"),
        ("kill", "`kill` lacks"),
    ] {
        let error = text.parse::<Schedule>().unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn zones_and_the_items_of_a_study_keep_their_text() {
    for text in [
        "power off zone a at the start of chaos, for 45s; isolate zone b during the previous fault, for 1s",
        "isolate zone after 1s of chaos, for 1s; kill zone at the start of chaos, for 1s",
        "stall a thread of test at its 2nd quota in etcd-client/test, for 1s; preemption 25%",
        "skip deploy; skip retire; with linkerd=0.9.1; with shape=Shape { a: 1 }; seed 3",
    ] {
        assert_eq!(text.parse::<Schedule>().unwrap().one_line(), text);
    }
    for text in ["preemption 101%", "preemption 0.5", "skip a b", "with linkerd"] {
        assert!(text.parse::<Schedule>().is_err(), "{text}");
    }
}
