//! The part of a schedule that selects the values of [`Sim::input`](crate::Sim).
//!
//! A value cannot be parsed from its text. So a schedule has the seed from which it was drawn, the way along which it
//! was shrunk, and a checksum.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Inputs {
    /// `None` for the run's seed.
    pub seed: Option<u64>,
    /// By name.
    pub shrunk: BTreeMap<String, Shrunk>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Shrunk {
    /// Whether the test has failed with each earlier value, starting with the one that was drawn.
    pub verdicts: Vec<bool>,
    /// `None` until the shrinking has ended.
    pub checksum: Option<u32>,
}

/// Returns whether a schedule can have this name. It also appears in a shell's quotes.
pub(crate) fn is_valid_name(name: &str) -> bool {
    let fits = |letter: char| letter.is_alphanumeric() || "_-.".contains(letter);
    name.split(' ').all(|word| !word.is_empty() && word.chars().all(fits))
}

impl Inputs {
    pub fn items(&self) -> impl Iterator<Item = String> {
        let shrunk = self.shrunk.iter().map(|(name, Shrunk { verdicts, checksum })| {
            let checksum = checksum.map_or_default(|it| format!("{it:08x}"));
            format!("input {name} {}/{checksum}", to_digits(verdicts))
        });
        self.seed.map(|seed| format!("input seed {seed}")).into_iter().chain(shrunk)
    }

    /// Reads what follows `input ` in an item.
    pub fn add_item(&mut self, item: &str) -> Option<()> {
        match item.rsplit_once(' ')? {
            ("seed", seed) if !seed.contains('/') => self.seed = Some(seed.parse().ok()?),
            (name, code) => {
                let (digits, checksum) = code.split_once('/').filter(|_| is_valid_name(name))?;
                let checksum = Some(checksum).filter(|it| !it.is_empty());
                let checksum = checksum.map(|it| u32::from_str_radix(it, 16)).transpose().ok()?;
                self.shrunk
                    .insert(name.to_owned(), Shrunk { verdicts: from_digits(digits)?, checksum });
            }
        }
        Some(())
    }
}

/// Each digit has four verdicts. The last bit that is set marks their end.
fn to_digits(verdicts: &[bool]) -> String {
    let digit = |bits: &[bool]| {
        let value = bits.iter().zip([8, 4, 2, 1]).map(|(bit, value)| u32::from(*bit) * value).sum();
        char::from_digit(value, 16).expect("it has four bits")
    };
    [verdicts, &[true]].concat().chunks(4).map(digit).collect()
}

fn from_digits(digits: &str) -> Option<Vec<bool>> {
    let mut bits = Vec::new();
    for digit in digits.chars() {
        let value = digit.to_digit(16)?;
        bits.extend([8, 4, 2, 1].map(|bit| value & bit != 0));
    }
    bits.truncate(bits.iter().rposition(|bit| *bit)?);
    Some(bits)
}
