//! The release of the client library.
//!
//! A generation is the library that a release of Kubernetes was linked with. Only code that differs
//! between generations may depend on it: the stream quota ([`super::pool`]), the errors after which
//! an endpoint is dialled again, and the choice of the endpoint for a call.

use std::fmt;
use std::io::ErrorKind;
use std::str::FromStr;

/// The client library of a Kubernetes release, oldest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Generation {
    /// etcd clientv3 3.0.17 with grpc-go 1.0.0 (commit 231b4cf): Kubernetes 1.6. It can lose its
    /// stream quota, and abandons an endpoint after a TLS handshake that times out or is reset.
    Grpc100,
    /// etcd clientv3 3.1.5 with grpc-go 1.0.4: Kubernetes 1.7. It can lose its stream quota
    /// (grpc-go#1005).
    Grpc104,
    /// The same with the quota pool of grpc-go 1.0.5, which fixes grpc-go#1005.
    Grpc105,
    /// grpc-go 1.7.5: Kubernetes 1.10, whose apiserver is the first to send keepalive pings. The
    /// health balancer of its clientv3 is not modelled.
    Grpc175,
    /// etcd clientv3 3.4 with grpc-go 1.27: Kubernetes 1.19. It pins no endpoint and abandons none.
    Grpc127,
}

impl Generation {
    const ALL: [Generation; 5] = [
        Generation::Grpc100,
        Generation::Grpc104,
        Generation::Grpc105,
        Generation::Grpc175,
        Generation::Grpc127,
    ];

    fn name(self) -> &'static str {
        match self {
            Generation::Grpc100 => "grpc-1.0.0",
            Generation::Grpc104 => "grpc-1.0.4",
            Generation::Grpc105 => "grpc-1.0.5",
            Generation::Grpc175 => "grpc-1.7.5",
            Generation::Grpc127 => "grpc-1.27",
        }
    }

    /// Whether an endpoint is dialled again after this error of a TLS handshake (grpc-go
    /// `transport/http2_client.go`, `newHTTP2Client`).
    pub(super) fn retries_handshake(self, error: ErrorKind) -> bool {
        use ErrorKind::{ConnectionAborted, ConnectionReset, TimedOut, UnexpectedEof};
        match self {
            Generation::Grpc100 => error == UnexpectedEof,
            // `isTemporary`, since 1.0.2. Up to Go 1.10 a reset is temporary (golang/go#24808).
            Generation::Grpc104 | Generation::Grpc105 | Generation::Grpc175 => {
                matches!(error, UnexpectedEof | TimedOut | ConnectionReset | ConnectionAborted)
            }
            // grpc-go#1856, since 1.11.
            Generation::Grpc127 => true,
        }
    }

    /// Whether calls use the connected endpoints in turn (clientv3 3.4 `client.go`).
    pub(super) fn is_round_robin(self) -> bool {
        self >= Generation::Grpc127
    }

    /// Whether a connection is up only after the server's first SETTINGS (grpc-go 1.27
    /// `clientconn.go`, `createTransport`).
    pub(super) fn awaits_preface(self) -> bool {
        self >= Generation::Grpc127
    }
}

/// An unknown generation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown client generation {given:?}: expected one of {}",
    Generation::ALL.map(Generation::name).join(", ")
)]
pub struct UnknownGeneration {
    /// The given name.
    pub given: String,
}

impl FromStr for Generation {
    type Err = UnknownGeneration;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let known = Generation::ALL.into_iter().find(|generation| generation.name() == name);
        known.ok_or_else(|| UnknownGeneration { given: name.into() })
    }
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generation_parses_from_its_text() {
        for generation in Generation::ALL {
            assert_eq!(generation.to_string().parse(), Ok(generation));
        }
    }

    #[test]
    fn unknown_generation_error_lists_the_known_ones() {
        let error = "grpc-9".parse::<Generation>().unwrap_err().to_string();
        assert!(error.contains("grpc-9") && error.contains("grpc-1.0.4"), "{error}");
    }

    #[test]
    fn later_generations_retry_more_errors_of_a_handshake() {
        let retrying = |error| Generation::ALL.map(|it| it.retries_handshake(error));
        assert_eq!(retrying(ErrorKind::UnexpectedEof), [true; 5]);
        assert_eq!(retrying(ErrorKind::TimedOut), [false, true, true, true, true]);
        assert_eq!(retrying(ErrorKind::ConnectionReset), [false, true, true, true, true]);
        // A certificate that is not accepted.
        assert_eq!(retrying(ErrorKind::Other), [false, false, false, false, true]);
    }
}
