//! The version of etcd that a member behaves as.
//!
//! A profile selects code paths that existed in that release, never an outcome. Only differences
//! that a client or another member can observe are modelled.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// How a stopping member closes the connections of its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disconnect {
    /// When the process ends.
    AtExit,
    /// After GOAWAY, when their calls have finished or after this time.
    Gracefully(Duration),
    /// Before it transfers its leadership.
    AtOnce,
}

/// A release of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Profile {
    /// etcd 3.1.8: stops without GOAWAY, advertises no stream limit.
    V3_1_8,
    /// etcd 3.2.9: graceful stop, advertises the maximum stream limit.
    V3_2_9,
    /// etcd 3.4: 3.2.9 plus learners, without the graceful stop.
    V3_4,
}

impl Profile {
    /// Returns the version as `etcdctl endpoint status` shows it.
    pub fn version(self) -> &'static str {
        match self {
            Profile::V3_1_8 => "3.1.8",
            Profile::V3_2_9 => "3.2.9",
            Profile::V3_4 => "3.4.23",
        }
    }

    /// Returns the version of a cluster with only such members.
    pub(crate) fn cluster_version(self) -> &'static str {
        match self {
            Profile::V3_1_8 => "3.1.0",
            Profile::V3_2_9 => "3.2.0",
            Profile::V3_4 => "3.4.0",
        }
    }

    /// Returns the `MAX_CONCURRENT_STREAMS` in the SETTINGS of the HTTP/2 server.
    ///
    /// From 3.2.3 on a plaintext member advertises the maximum value (etcd-io/etcd#8238); before
    /// that the frame does not contain the setting.
    pub(crate) fn sends_stream_limit(self) -> Option<u32> {
        match self {
            Profile::V3_1_8 => None,
            Profile::V3_2_9 | Profile::V3_4 => Some(u32::MAX),
        }
    }

    /// As [`Profile::sends_stream_limit`], for a port with or without TLS.
    ///
    /// With TLS the server is Go's `net/http`. Its default applies until 3.4.23 sets a limit
    /// (`defaultMaxStreams` in x/net/http2; etcd 3.4.23 embed/serve.go `configureHTTPServer`).
    pub(crate) fn stream_limit(self, has_tls: bool) -> Option<u32> {
        if has_tls && self < Profile::V3_4 { Some(250) } else { self.sends_stream_limit() }
    }

    /// Returns how a stopping member closes the connections of its clients.
    ///
    /// 3.2 waits for the longest request timeout: 5 s + 2 x the election timeout of 1 s (etcd 3.2
    /// embed/etcd.go `stopServers`). From 3.3 on that wait has no effect: it begins by closing the
    /// listener, and that error makes `serve` close all connections (etcd-io/etcd#8992, embed/serve.go
    /// `gs.Stop`). Usually the GOAWAY is lost as well.
    pub(crate) fn disconnect(self) -> Disconnect {
        match self {
            Profile::V3_1_8 => Disconnect::AtExit,
            Profile::V3_2_9 => Disconnect::Gracefully(Duration::from_secs(7)),
            Profile::V3_4 => Disconnect::AtOnce,
        }
    }

    /// Whether members can be added as learners.
    pub(crate) fn has_learners(self) -> bool {
        self >= Profile::V3_4
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.version())
    }
}

/// A version without a profile.
#[derive(Debug, thiserror::Error)]
#[error("etcd version `{0}` is not known: expected 3.1.8, 3.2.9 or 3.4 (3.4.x)")]
pub struct UnknownVersion(String);

impl FromStr for Profile {
    type Err = UnknownVersion;

    fn from_str(text: &str) -> Result<Self, UnknownVersion> {
        match text {
            "3.1" | "3.1.8" => Ok(Profile::V3_1_8),
            "3.2" | "3.2.9" => Ok(Profile::V3_2_9),
            _ if text == "3.4" || text.starts_with("3.4.") => Ok(Profile::V3_4),
            _ => Err(UnknownVersion(text.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_version_parses_to_the_same_profile() {
        for profile in [Profile::V3_1_8, Profile::V3_2_9, Profile::V3_4] {
            assert_eq!(profile.version().parse::<Profile>().unwrap(), profile);
        }
        assert!("2.3.8".parse::<Profile>().is_err());
    }
}
