//! The error type of tests and hosts.

use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::panic::Location;

#[cfg(feature = "etcd")]
use mini_etcd::client::Code;

use super::outcome::Reason;

/// The result of a test, a host or a client.
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// Any error, with the source location of the `?` that converted it.
///
/// It converts from every type that implements `Display` and `Debug`, including `String`,
/// `Box<dyn Error>` and `anyhow::Error`. For that reason it cannot implement `Display` itself.
/// `Debug` prints only the message, so that it reads well in a [note](crate::Sim::note).
#[derive(Clone)]
pub struct Error {
    message: String,
    /// Usually shows the error's sources, which `Display` leaves out.
    debug: String,
    location: &'static Location<'static>,
    /// See [`Reason::names`].
    names: Vec<String>,
    had_no_effect: bool,
    http_status: Option<u16>,
    #[cfg(feature = "etcd")]
    grpc_code: Option<Code>,
}

impl Error {
    /// Returns the error of a call in a [workload](crate::Sim::workload) that has certainly not taken effect, and
    /// never will. An example is a request that the service has rejected.
    #[track_caller]
    pub fn no_effect(reason: impl Into<Error>) -> Self {
        Error { had_no_effect: true, ..reason.into() }
    }

    pub(crate) fn had_no_effect(&self) -> bool {
        self.had_no_effect
    }

    pub(crate) fn with_unknown_effect(self) -> Self {
        Error { had_no_effect: false, ..self }
    }

    /// Returns the original error's message.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the HTTP status, such as 404, if the apiserver rejected a request from `Sim::kubectl`.
    pub fn http_status(&self) -> Option<u16> {
        self.http_status
    }

    /// Returns the gRPC code of a failed request from [`Sim::etcd`](crate::Sim::etcd). It is
    /// `Unavailable` if no member responded.
    #[cfg(feature = "etcd")]
    pub fn grpc_code(&self) -> Option<Code> {
        self.grpc_code
    }

    #[cfg(feature = "kubernetes")]
    pub(crate) fn with_http_status(self, http_status: Option<u16>) -> Self {
        Error { http_status, ..self }
    }

    #[cfg(feature = "etcd")]
    pub(crate) fn with_grpc_code(self, code: Code) -> Self {
        Error { grpc_code: Some(code), ..self }
    }

    #[cfg(feature = "programs")]
    pub(crate) fn with_names(self, names: Vec<String>) -> Self {
        Error { names, ..self }
    }

    /// Returns it as a failure, without the words about who has returned it.
    #[cfg(feature = "programs")]
    pub(crate) fn reason(&self) -> Reason {
        Reason { names: self.names.clone(), ..self.message.clone().into() }
    }

    /// Puts `context` in front of the message.
    pub(crate) fn context(self, context: String) -> Self {
        let message = format!("{context}: {}", self.message);
        let debug =
            if adds_nothing(&self.debug, &self.message) { message.clone() } else { self.debug };
        Error { message, debug, ..self }
    }

    /// Returns the failure of a run in which `who` has returned this.
    pub(crate) fn returned_by(&self, who: &str) -> Reason {
        let Error { message, debug, location, .. } = self;
        // A location in this crate would not help the user.
        let is_ours = location.file().starts_with(file!().trim_end_matches("model/error.rs"));
        let location = (!is_ours).then(|| location.to_string());
        let mut text = format!("{who} returned an error: {message}");
        if let Some(location) = &location {
            text += &format!(" ({location})");
        }
        if !adds_nothing(debug, message) {
            text += &format!("\n  {debug}");
        }
        Reason { location, names: self.names.clone(), ..text.into() }
    }
}

impl<E: fmt::Display + fmt::Debug> From<E> for Error {
    #[track_caller]
    fn from(error: E) -> Self {
        let message = format!("{error:#}");
        Error {
            debug: format!("{error:?}"),
            message,
            location: Location::caller(),
            names: Vec::new(),
            had_no_effect: false,
            http_status: None,
            #[cfg(feature = "etcd")]
            grpc_code: None,
        }
    }
}

/// Returns whether an error's `Debug` text is that of a string or an I/O error without a source.
///
/// A boxed or borrowed error cannot be downcast, and the format is not promised. So this compares with such errors.
fn adds_nothing(debug: &str, message: &str) -> bool {
    /// `EHWPOISON`, the last error number of Linux.
    const CODE_MAX: i32 = 133;
    let of_system = || (1..=CODE_MAX).map(io::Error::from_raw_os_error);
    let others =
        [ErrorKind::Other, ErrorKind::InvalidData, ErrorKind::UnexpectedEof, ErrorKind::WriteZero];
    let kinds = of_system().map(|error| error.kind()).chain(others);
    let of_kinds = kinds.flat_map(|kind| [kind.into(), io::Error::new(kind, message)]);
    let mut plain = of_system().chain(of_kinds).chain(io::empty().read_exact(&mut [0]).err());
    debug == message
        || debug == format!("{message:?}")
        || plain.any(|error| format!("{error:?}") == debug)
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Parses a version, or panics at the caller with the list of valid ones.
#[cfg(feature = "etcd")]
#[track_caller]
pub(crate) fn parse_version<T: std::str::FromStr<Err: fmt::Display>>(text: &str) -> T {
    match text.parse() {
        Ok(version) => version,
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn io_error_is_reported_once_unless_it_wraps_another() {
    let report = |error: Error| error.returned_by("a").message;
    for error in [
        io::Error::from_raw_os_error(111),
        io::ErrorKind::TimedOut.into(),
        io::Error::other("unknown host \"db\""),
        io::empty().read_exact(&mut [0]).expect_err("no byte"),
    ] {
        let message = format!("a returned an error: {error}");
        assert_eq!(report(Error::from(&error)), message);
        assert_eq!(report(Error::from(Box::<dyn std::error::Error>::from(error))), message);
    }
    let wrapped = io::Error::other("x".parse::<u8>().expect_err("no number"));
    assert!(report(Error::from(wrapped)).contains("ParseIntError"));
}
