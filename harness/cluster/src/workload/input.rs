//! Draws an input.
//!
//! A run is a process of its own, so the search cannot hold proptest's tree of values. Each run grows that tree
//! again from the seed, and follows the verdicts of the earlier runs to the next value.

use std::collections::BTreeMap;

use harness_env::Rng;
use harness_env::rng::derive;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use crate::model::inputs::{Shrunk, is_valid_name};
use crate::model::observed::Drawn;
use crate::state::observer::observer;
use crate::state::report::fail;
use crate::state::{config, world};
use harness_wire::shorten;

/// A report prints this many characters of an input.
const SHOWN_MAX: usize = 10_000;
/// A custom tree may offer known values for ever.
const STEPS_MAX: usize = 100_000;
/// The letters that `Debug` prints differently since Rust 1.98 and 1.99, with the text that pins have hashed.
const RESPELLED: [(&str, &str); 6] = [
    (r"\u{115f}", "\u{115f}"),
    (r"\u{1160}", "\u{1160}"),
    (r"\u{3164}", "\u{3164}"),
    (r"\u{ffa0}", "\u{ffa0}"),
    ("\u{ff9e}", r"\u{ff9e}"),
    ("\u{ff9f}", r"\u{ff9f}"),
];

#[track_caller]
pub(crate) fn draw<S: Strategy>(name: &str, strategy: S) -> S::Value {
    assert!(
        is_valid_name(name),
        "a pin cannot name the input {name:?}; use only letters, digits, `_`, `-`, `.` and single spaces"
    );
    let is_taken = observer().update(|run| run.inputs.iter().any(|input| input.name == name));
    assert!(!is_taken, "the test draws the input {name:?} twice; give each input its own name");

    let inputs = config().schedule.as_ref().map_or_default(|it| it.inputs.clone());
    let rng = &mut Rng::from_key(derive(inputs.seed.unwrap_or(world().seed()), name));
    let seed = [(); 4].map(|()| rng.bits().to_le_bytes()).concat();
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
    // These are proptest's defaults. Its variables, such as `PROPTEST_CASES`, must not change what a pin means.
    let limits = Config {
        cases: 256,
        max_local_rejects: 65_536,
        max_global_rejects: 1024,
        max_flat_map_regens: 1_000_000,
        ..Config::default()
    };
    let mut tree = match strategy.new_tree(&mut TestRunner::new_with_rng(limits, rng)) {
        Ok(tree) => tree,
        Err(reason) => panic!("the strategy of the input {name:?} has no value: {reason}"),
    };
    let Shrunk { verdicts, checksum: pinned } =
        inputs.shrunk.get(name).cloned().unwrap_or_default();
    let exists = follow(&mut tree, &verdicts);
    let value = tree.current();
    let text = format!("{value:?}");
    let checksum = checksum(&text);
    observer().update(|run| run.inputs.push(Drawn { name: name.to_owned(), checksum }));
    observer().show_input(format!("input {name}: {}", shorten(&text, SHOWN_MAX)));
    if !exists || pinned.is_some_and(|pinned| pinned != checksum) {
        observer().update(|run| run.lacks_input = true);
        fail(format!(
            "the strategy of the input {name:?} no longer produces the pinned value. The strategy, its type or \
             proptest has changed; search again without the schedule"
        ));
    }
    value
}

/// Moves to the value that follows the verdicts. Returns false if the tree ends earlier.
///
/// A tree often returns to an earlier value, which needs no second run.
fn follow(tree: &mut impl ValueTree, verdicts: &[bool]) -> bool {
    let (mut verdicts, mut known) = (verdicts.iter().copied(), BTreeMap::new());
    for _ in 0..STEPS_MAX {
        let value = checksum(&format!("{:?}", tree.current()));
        let Some(fails) = known.get(&value).copied().or_else(|| verdicts.next()) else {
            return true;
        };
        known.insert(value, fails);
        // A failing value may have a simpler one. After one that passes, the tree goes part of the way back.
        let has_next = if fails { tree.simplify() } else { tree.complicate() };
        if !has_next {
            break;
        }
    }
    false
}

/// Hashes a value's `Debug` text. Pins have the result, so it must never change.
///
/// The entries between braces are sorted, because a `HashMap` prints them in any order.
fn checksum(text: &str) -> u32 {
    let text =
        RESPELLED.iter().fold(text.to_owned(), |text, (now, pinned)| text.replace(now, pinned));
    // The entries of each open bracket. The last entry is still growing.
    let mut open = vec![vec![String::new()]];
    for letter in text.chars() {
        let piece = match letter {
            '{' | '[' | '(' => {
                open.push(vec![String::new()]);
                continue;
            }
            ',' => {
                open.last_mut().expect("the outermost list stays").push(String::new());
                continue;
            }
            '}' | ']' | ')' if open.len() > 1 => {
                let entries = open.pop().expect("it is not empty");
                let mut entries = Vec::from_iter(entries.iter().map(|entry| entry.trim_start()));
                if letter == '}' {
                    entries.sort_unstable();
                }
                format!("<{}{letter}", entries.join(","))
            }
            _ => letter.to_string(),
        };
        *open.last_mut().and_then(|list| list.last_mut()).expect("a list has an entry") += &piece;
    }
    derive(0, &open.concat().join(",")) as u32
}

/// Release 0.7.0 computed these checksums with Rust 1.95.
#[test]
fn checksum_of_a_text_does_not_depend_on_the_compiler() {
    let texts =
        ["a\u{115f}\u{1160}", "\u{3164}, \u{ffa0}", "ｶ\u{ff9e}ﾊ\u{ff9f}", "é\u{301}\n\u{200b}"];
    assert_eq!(
        texts.map(|text| checksum(&format!("{text:?}"))),
        [0x88e897c1, 0x08f65834, 0x09b899f6, 0x4fdca569]
    );
}

#[test]
fn checksum_ignores_only_the_order_in_a_map() {
    assert_eq!(checksum(r#"[{"a": (1, 2), "b": []}]"#), checksum(r#"[{"b": [], "a": (1, 2)}]"#));
    let texts =
        ["[1, 2]", "[2, 1]", "[[1], 2]", "[1, [2]]", "{1: 2, 3: 4}", "{1: 4, 3: 2}", "\"])\""];
    assert_eq!(std::collections::BTreeSet::from(texts.map(checksum)).len(), texts.len());
}
