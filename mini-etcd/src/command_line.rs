//! Turns a command line for etcd into one for [`Flags`].
//!
//! Go's package `flag` takes one dash or two, and any word as a value. And some flags of etcd select a feature that
//! mini-etcd lacks: they are accepted only with a value that leaves the feature off. Others tune a part that it lacks,
//! and no client can see their effect.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::CommandFactory;

use crate::flags::{Flags, boolean, go_duration};

/// The values of a flag that describe what mini-etcd does anyway.
#[derive(Clone, Copy)]
enum Accepted {
    False,
    Texts(&'static [&'static str]),
    Boolean,
    Duration,
    /// A whole number from this one on.
    Number(u64),
}

const EMPTY: Accepted = Accepted::Texts(&[""]);

/// The names of such flags, their values, and why others are refused.
const FIXED: [(&str, Accepted, &str); 23] = [
    ("enable-v2", Accepted::False, "has no v2 API"),
    (
        "v2-deprecation",
        Accepted::Texts(&["not-yet", "write-only", "write-only-drop-data", "gone"]),
        "does not support this stage",
    ),
    ("enable-grpc-gateway", Accepted::False, "has no JSON gateway"),
    (
        "auto-tls peer-auto-tls client-cert-auth peer-client-cert-auth",
        Accepted::False,
        "has no TLS",
    ),
    (
        "cert-file key-file trusted-ca-file client-crl-file cipher-suites peer-cert-file \
         peer-key-file peer-trusted-ca-file peer-crl-file client-cert-allowed-hostname \
         peer-cert-allowed-cn peer-cert-allowed-hostname",
        EMPTY,
        "has no TLS",
    ),
    ("auth-token", Accepted::Texts(&["simple"]), "has no authentication"),
    (
        "discovery discovery-srv discovery-srv-name discovery-proxy",
        EMPTY,
        "discovers members only through --initial-cluster",
    ),
    ("proxy", Accepted::Texts(&["off"]), "has no proxy mode"),
    ("force-new-cluster", Accepted::False, "can create a new cluster only from a backup"),
    ("wal-dir", EMPTY, "keeps its log in the data directory"),
    ("config-file", EMPTY, "reads only flags and environment variables"),
    ("metrics", Accepted::Texts(&["basic"]), "has only the basic metrics"),
    (
        "experimental-initial-corrupt-check experimental-compact-hash-check-enabled",
        Accepted::False,
        "does not compare its data with other members",
    ),
    (
        "experimental-corrupt-check-time corrupt-check-time",
        Accepted::Texts(&["0", "0s"]),
        "does not compare its data with other members",
    ),
    ("socket-reuse-port", Accepted::False, "does not support port sharing"),
    ("enable-log-rotation", Accepted::False, "does not rotate its log"),
    ("experimental-enable-distributed-tracing", Accepted::False, "does not support tracing"),
    ("cors host-whitelist", Accepted::Texts(&["*"]), "accepts every origin and host"),
    ("max-wals max-snapshots", Accepted::Number(1), "removes the files that it no longer needs"),
    (
        "backend-batch-limit experimental-compaction-batch-limit compaction-batch-limit \
         experimental-bootstrap-defrag-threshold-megabytes bcrypt-cost auth-token-ttl",
        Accepted::Number(0),
        "expects a number",
    ),
    (
        "backend-batch-interval grpc-keepalive-min-time experimental-warning-apply-duration \
         warning-apply-duration experimental-warning-unary-request-duration \
         warning-unary-request-duration experimental-compaction-sleep-interval",
        Accepted::Duration,
        "expects a duration such as 5s",
    ),
    (
        "initial-election-tick-advance socket-reuse-address \
         experimental-txn-mode-write-with-shared-buffer",
        Accepted::Boolean,
        "expects true or false",
    ),
    (
        "backend-bbolt-freelist-type experimental-backend-bbolt-freelist-type",
        Accepted::Texts(&["array", "map"]),
        "expects array or map",
    ),
];

/// Returns a command line in which each flag has two dashes and its value, without the flags that change nothing. The
/// first word is the program.
///
/// # Errors
/// A flag asks for a feature that mini-etcd lacks.
pub fn normalize(words: Vec<OsString>) -> Result<Vec<OsString>, String> {
    let mut command = Flags::command();
    command.build();
    let mut words = words.into_iter();
    let mut normal = Vec::from_iter(words.next());
    while let Some(word) = words.next() {
        let bytes = word.as_bytes();
        // `-h` and `-V` stay.
        let flag = bytes.strip_prefix(b"--").or(bytes.strip_prefix(b"-")).filter(|it| it.len() > 1);
        let Some(flag) = flag else {
            normal.push(word);
            continue;
        };
        let mut parts = flag.splitn(2, |byte| *byte == b'=');
        let name = String::from_utf8_lossy(parts.next().unwrap_or_default());
        let fixed = FIXED.iter().find(|(names, ..)| names.split(' ').any(|it| it == name));
        let needs_value = match fixed {
            Some((_, accepted, _)) => !matches!(accepted, Accepted::False | Accepted::Boolean),
            None => command.get_arguments().any(|it| {
                let mut names =
                    it.get_long().into_iter().chain(it.get_all_aliases().unwrap_or_default());
                names.any(|it| it == name)
                    && it.get_num_args().is_some_and(|it| it.min_values() > 0)
            }),
        };
        let next = || if needs_value { words.next().map(OsString::into_vec) } else { None };
        let value = parts.next().map(<[u8]>::to_vec).or_else(next);
        match (fixed, value) {
            (Some(_), None) if needs_value => return Err(format!("--{name} needs a value")),
            (Some((_, accepted, why)), value) => {
                let value = String::from_utf8_lossy(value.as_deref().unwrap_or(b"true"));
                let is_accepted = match accepted {
                    Accepted::False => boolean(&value) == Ok(false),
                    Accepted::Texts(texts) => texts.contains(&&*value),
                    Accepted::Boolean => boolean(&value).is_ok(),
                    Accepted::Duration => go_duration(&value).is_ok(),
                    Accepted::Number(least) => value.parse().is_ok_and(|it: u64| it >= *least),
                };
                if !is_accepted {
                    return Err(format!("--{name}={value} is not supported: mini-etcd {why}"));
                }
            }
            (None, Some(value)) => {
                normal.push(OsString::from_vec([b"--", name.as_bytes(), b"=", &value].concat()));
            }
            (None, None) => normal.push(format!("--{name}").into()),
        }
    }
    Ok(normal)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normal(line: &str) -> Result<String, String> {
        let words = ["etcd"].into_iter().chain(line.split(' ')).map(OsString::from);
        Ok(normalize(words.collect())?[1..].join(" ".as_ref()).to_string_lossy().into_owned())
    }

    #[test]
    fn flags_have_one_dash_or_two_and_any_word_as_value() {
        for (line, expected) in [
            ("-log-level warn -name=a=b", "--log-level=warn --name=a=b"),
            ("-name -data-dir --data-dir --x", "--name=-data-dir --data-dir=--x"),
            ("-pre-vote -unsafe-no-fsync=0 word", "--pre-vote --unsafe-no-fsync=0 word"),
            ("-watch-progress-notify-interval 1s", "--watch-progress-notify-interval=1s"),
            ("-h -V -help -version -nonsense -name", "-h -V --help --version --nonsense --name"),
            ("--enable-v2=false -proxy off --cert-file= --name a", "--name=a"),
        ] {
            assert_eq!(normal(line).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn flag_of_a_missing_feature_passes_only_if_it_is_off() {
        for (names, accepted, why) in FIXED {
            let (off, on): (&[&str], _) = match accepted {
                Accepted::False => (&["false", "0"], "true"),
                Accepted::Texts(texts) => (texts, "true"),
                Accepted::Boolean => (&["false", "true"], "yes"),
                Accepted::Duration => (&["0", "100ms"], "5"),
                Accepted::Number(0) => (&["0", "1000"], "-1"),
                Accepted::Number(_) => (&["1", "5"], "0"),
            };
            for name in names.split(' ') {
                for value in off {
                    assert_eq!(normal(&format!("--{name}={value}")).as_deref(), Ok(""));
                }
                let refusal = format!("--{name}={on} is not supported: mini-etcd {why}");
                assert_eq!(normal(&format!("-{name}={on}")), Err(refusal));
                let is_switch = matches!(accepted, Accepted::Boolean);
                assert_eq!(normal(&format!("--{name}")).is_ok(), is_switch);
            }
        }
    }
}
