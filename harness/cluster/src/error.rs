//! The error type of tests and hosts.

use std::fmt;
use std::panic::Location;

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
}

impl Error {
    /// Returns the original error's message.
    pub fn message(&self) -> &str {
        &self.message
    }

    pub(crate) fn report(&self) -> String {
        let Error { message, debug, location } = self;
        let mut text = message.clone();
        // A location in this crate would not help the user.
        if !location.file().starts_with(file!().trim_end_matches("error.rs")) {
            text += &format!(" ({location})");
        }
        if debug != message && *debug != format!("{message:?}") {
            text += &format!("\n  {debug}");
        }
        text
    }
}

impl<E: fmt::Display + fmt::Debug> From<E> for Error {
    #[track_caller]
    fn from(error: E) -> Self {
        Error {
            message: format!("{error:#}"),
            debug: format!("{error:?}"),
            location: Location::caller(),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Parses a version, or panics at the caller with the list of valid ones.
#[track_caller]
pub(crate) fn parse_version<T: std::str::FromStr<Err: fmt::Display>>(text: &str) -> T {
    match text.parse() {
        Ok(version) => version,
        Err(error) => panic!("{error}"),
    }
}
