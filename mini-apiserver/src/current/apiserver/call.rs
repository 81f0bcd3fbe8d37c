//! A request as its handler receives it.

use bytes::Bytes;
use http::HeaderMap;

use super::form::Form;
use super::request::{Query, Target};

/// A request for an object or a collection.
pub struct Call {
    /// The object or the collection.
    pub target: Target,
    /// The parameters.
    pub query: Query,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
    /// The form of objects that the client accepts.
    pub form: Form,
}
