//! The faults and operations of a cut set, without their moments.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::kinds::Action;
use super::schedule::{Fault, ZONE};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Member {
    Operation(String),
    Fault(Blow, String),
}

/// What happens to a victim.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Blow {
    action: Action,
    peer: Option<String>,
    /// The number of equal faults before it.
    earlier: usize,
}

impl Member {
    /// Returns the member of each fault. One that only begins an operation has none.
    pub fn of_faults<'a>(faults: impl IntoIterator<Item = &'a Fault>) -> Vec<Option<Member>> {
        let mut members = Vec::new();
        for Fault { action, victim, peer, .. } in faults {
            let member = |earlier| {
                let blow = Blow { action: *action, peer: peer.clone(), earlier };
                Some(Member::Fault(blow, victim.clone()))
            };
            let own = (0..).map(member).find(|it| !members.contains(it)).flatten();
            members.push(own.filter(|_| *action != Action::Begin));
        }
        members
    }
}

/// Victims can stand in for each other if this is the same for them, as for `etcd-1` and `etcd-2`.
pub(crate) fn family(victim: &str) -> String {
    match victim.starts_with(ZONE) {
        true => ZONE.to_owned(),
        false => victim.replace(|letter: char| letter.is_ascii_digit(), ""),
    }
}

impl Blow {
    pub fn describe(&self, victims: &str) -> String {
        let traits = self.action.traits();
        let message = if traits.needs_message { "a message of " } else { "" };
        let peer = traits.peer_word.zip(self.peer.as_ref());
        let peer = peer.map_or_default(|(word, peer)| format!(" {word} {peer}"));
        let again = match self.earlier {
            0 => String::new(),
            earlier => format!(" a {} time", super::schedule::ordinal(earlier as u32 + 1)),
        };
        format!("{}{message}{victims}{peer}{again}", self.action.words())
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Member::Operation(name) => f.write_str(name),
            Member::Fault(blow, victim) => f.write_str(&blow.describe(victim)),
        }
    }
}
