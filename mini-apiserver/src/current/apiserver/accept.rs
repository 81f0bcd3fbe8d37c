//! Reads the `Accept` header.

use apimachinery::Status;
use http::HeaderMap;
use http::header::ACCEPT;

/// The media types of documents.
const TYPES: &str = "application/json, application/yaml, application/vnd.kubernetes.protobuf";

/// A media type that a client accepts.
#[derive(Clone, Copy, Debug)]
pub struct MediaType<'a> {
    /// The type without parameters, for example `application/json`.
    pub name: &'a str,
    parameters: &'a str,
}

impl<'a> MediaType<'a> {
    /// Returns a parameter.
    pub fn parameter(&self, name: &str) -> Option<&'a str> {
        let mut parameters = self.parameters.split(';').filter_map(|part| part.split_once('='));
        parameters.find(|(known, _)| known.trim() == name).map(|(_, value)| value.trim())
    }

    fn is_yaml(&self) -> bool {
        self.name == "application/yaml"
    }

    fn is_served(&self) -> bool {
        self.is_yaml() || matches!(self.name, "" | "application/json" | "*/*" | "application/*")
    }
}

/// Whether a client prefers YAML to JSON.
pub fn prefers_yaml(headers: &HeaderMap) -> bool {
    media_types(headers).find(MediaType::is_served).is_some_and(|media| media.is_yaml())
}

/// Returns the media types that a client accepts, in their order.
pub fn media_types(headers: &HeaderMap) -> impl Iterator<Item = MediaType<'_>> {
    let accept = headers.get(ACCEPT).and_then(|accept| accept.to_str().ok());
    accept.unwrap_or("*/*").split(',').map(|choice| {
        let (name, parameters) = choice.split_once(';').unwrap_or((choice, ""));
        MediaType { name: name.trim(), parameters }
    })
}

/// Returns the first result of `find` for an accepted form of JSON or YAML.
///
/// # Errors
/// 406 if there is none.
pub fn find_form<T>(
    headers: &HeaderMap,
    find: impl FnMut(MediaType<'_>) -> Option<T>,
) -> Result<T, Status> {
    let mut served = media_types(headers).filter(MediaType::is_served).peekable();
    if served.peek().is_none() {
        let message = format!("406: Not Acceptable\n\nAvailable representations: {TYPES}");
        return Err(Status::new(406, "NotAcceptable", message).about("", "", ""));
    }
    served.find_map(find).ok_or_else(|| {
        let message = format!("only the following media types are accepted: {TYPES}");
        Status::new(406, "NotAcceptable", message)
    })
}
