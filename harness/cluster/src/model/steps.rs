//! What has happened in a run, and where two runs part.

use std::fmt;
use std::time::Duration;

use harness_wire::{Secrets, hide};
use serde::{Deserialize, Serialize};

/// The numbers of steps that a difference shows before and from the first one that differs.
const CONTEXT: [usize; 2] = [3, 4];

/// The faults, notes, messages and log lines of a run, for [`Run::diff`](crate::Run::diff).
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Steps {
    /// In the order of time. `None` if the run has not kept them.
    pub(crate) all: Option<Vec<Step>>,
    /// It has dropped the messages up to this time.
    pub(crate) dropped_until: Option<Duration>,
    pub(crate) secrets: Secrets,
    pub(crate) digest: String,
}

impl fmt::Debug for Steps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Steps").finish_non_exhaustive()
    }
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Step {
    pub at: Duration,
    pub host: String,
    pub text: String,
    /// That of a message's bytes, of which its text shows only a part.
    pub checksum: u64,
}

/// The place at which two runs part. `Display` prints it with the lines around it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diff {
    first: Option<(Duration, String)>,
    is_empty: bool,
    text: String,
}

impl Diff {
    /// Returns whether the runs are equal.
    pub fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// Returns the virtual time of the first event that differs, if there is one.
    pub fn at(&self) -> Option<Duration> {
        Some(self.first.as_ref()?.0)
    }

    /// Returns the host of that event. That of a message is its sender, and that of a fault or a note is `test`.
    pub fn host(&self) -> Option<&str> {
        Some(&self.first.as_ref()?.1)
    }
}

impl fmt::Display for Diff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Steps {
    /// Returns `None` if one of the runs has not kept its steps.
    pub(crate) fn diff(&self, other: &Steps) -> Option<Diff> {
        let dropped = self.dropped_until.max(other.dropped_until);
        let [ours, theirs] = [self.all.as_ref()?, other.all.as_ref()?]
            .map(|all| &all[all.partition_point(|step| Some(step.at) <= dropped)..]);
        let same = ours.iter().zip(theirs).take_while(|(a, b)| a == b).count();
        let mut text = dropped.map_or_default(|until| {
            format!("the first {:.3}s have too many messages to compare\n", until.as_secs_f64())
        });
        let (one, two) = (ours.get(same), theirs.get(same));
        let Some(first) = one.into_iter().chain(two).min_by_key(|step| step.at) else {
            let is_empty = self.digest == other.digest;
            text += match is_empty {
                true => "the runs are equal",
                false => {
                    "the runs differ only in their packets, such as those between our own servers"
                }
            };
            return Some(Diff { first: None, is_empty, text });
        };
        text += &format!("the runs part at {:.3}s on {}", first.at.as_secs_f64(), first.host);
        if one.zip(two).is_some_and(|(a, b)| (a.at, &a.text) == (b.at, &b.text)) {
            text += ", in the bytes of a message";
        }
        text += " (`-` is the first run, `+` the second):";
        let before = ours[same.saturating_sub(CONTEXT[0])..same].iter().map(|step| (' ', step));
        let after = [('-', ours), ('+', theirs)].into_iter().flat_map(|(sign, steps)| {
            steps[same..].iter().take(CONTEXT[1]).map(move |step| (sign, step))
        });
        for (sign, step) in before.chain(after) {
            text += &format!("\n{sign}{:9.3}s {}", step.at.as_secs_f64(), hide(&step.text));
        }
        let text = other.secrets.mask(&self.secrets.mask(&text));
        Some(Diff { first: Some((first.at, first.host.clone())), is_empty: false, text })
    }
}

#[test]
fn diff_shows_the_earlier_of_the_two_steps_and_hides_secrets() {
    let steps = |lines: &[(u64, &str, &str)]| {
        let step = |&(second, host, text): &(u64, &str, &str)| Step {
            at: Duration::from_secs(second),
            host: host.to_owned(),
            text: text.to_owned(),
            checksum: 0,
        };
        Steps { all: Some(lines.iter().map(step).collect()), ..Steps::default() }
    };
    let long = steps(&[(1, "a", "hello"), (3, "a", "password=x1")]);
    let diff = long.diff(&steps(&[(1, "a", "hello"), (2, "b", "bye")])).unwrap();
    insta::assert_snapshot!(diff, @r"
    the runs part at 2.000s on b (`-` is the first run, `+` the second):
         1.000s hello
    -    3.000s password=***
    +    2.000s bye
    ");
    assert_eq!(long.diff(&steps(&[(1, "a", "hello")])).unwrap().host(), Some("a"));
    assert!(long.diff(&long).unwrap().is_empty() && long.diff(&Steps::default()).is_none());
}
