//! Keeps expressions with classes of Unicode small.
//!
//! The crate `regex` needs 50 KB for each repetition of `\p{L}`, and schemas have `\p{L}{1,256}`. So of
//! the characters that an expression cannot tell apart, one stands for all, in it and in the texts.

use std::collections::{BTreeMap, BTreeSet};

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Repetition};

/// The first character that is not in ASCII. Those before it stand for themselves.
const FIRST: char = '\u{80}';

type Ranges = Vec<(char, char)>;

/// The first character of each range, in order, and the one that stands for its characters.
#[derive(Debug)]
pub struct Alphabet(Vec<(char, char)>);

impl Alphabet {
    /// Returns the alphabet of an expression and the expression in it; `None` if it is invalid.
    pub fn reduce(expression: &str) -> Option<(Self, String)> {
        let tree = regex_syntax::parse(expression).ok()?;
        let mut sets = BTreeSet::new();
        collect(&tree, &mut sets);
        let bounds = sets.iter().flatten().flat_map(|(first, last)| {
            [Some(*first), (*last..=char::MAX).nth(1)].into_iter().flatten()
        });
        let starts: BTreeSet<char> = bounds.filter(|c| *c > FIRST).chain([FIRST]).collect();
        let mut ranges: Vec<_> = starts.into_iter().map(|start| (start, FIRST)).collect();
        // Each set splits the groups of characters into its members and the others.
        for set in &sets {
            let mut groups = BTreeMap::new();
            for (start, proxy) in &mut ranges {
                *proxy = *groups.entry((*proxy, contains(set, *start))).or_insert(*start);
            }
        }
        let proxies = ranges.iter().filter(|(start, proxy)| start == proxy);
        let kept = proxies.map(|(c, _)| (*c, *c)).chain([('\0', '\x7f')]);
        let kept = ClassUnicode::new(kept.map(|(first, last)| ClassUnicodeRange::new(first, last)));
        Some((Alphabet(ranges), restrict(&tree, &kept).to_string()))
    }

    /// Replaces each character of a text by the one that stands for it.
    pub fn spell(&self, text: &str) -> String {
        let range = |c: char| self.0.partition_point(|(start, _)| *start <= c).checked_sub(1);
        text.chars().map(|c| range(c).map_or(c, |range| self.0[range].1)).collect()
    }
}

fn contains(set: &Ranges, c: char) -> bool {
    set.get(set.partition_point(|(_, last)| *last < c)).is_some_and(|(first, _)| *first <= c)
}

fn collect(tree: &Hir, sets: &mut BTreeSet<Ranges>) {
    match tree.kind() {
        HirKind::Class(Class::Unicode(class)) => {
            sets.insert(class.iter().map(|range| (range.start(), range.end())).collect());
        }
        HirKind::Literal(literal) => {
            let text = String::from_utf8_lossy(&literal.0);
            sets.extend(text.chars().filter(|c| !c.is_ascii()).map(|c| vec![(c, c)]));
        }
        kind => kind.subs().iter().for_each(|part| collect(part, sets)),
    }
}

fn restrict(tree: &Hir, kept: &ClassUnicode) -> Hir {
    let all = |parts: &[Hir]| parts.iter().map(|part| restrict(part, kept)).collect();
    match tree.kind() {
        HirKind::Class(Class::Unicode(class)) => {
            let mut class = class.clone();
            class.intersect(kept);
            Hir::class(Class::Unicode(class))
        }
        HirKind::Repetition(it) => {
            let sub = Box::new(restrict(&it.sub, kept));
            Hir::repetition(Repetition { min: it.min, max: it.max, greedy: it.greedy, sub })
        }
        HirKind::Capture(group) => restrict(&group.sub, kept),
        HirKind::Concat(parts) => Hir::concat(all(parts)),
        HirKind::Alternation(parts) => Hir::alternation(all(parts)),
        _ => tree.clone(),
    }
}
