//! Checks the options of lists and watches, and the tokens of pages.

use apimachinery::{Cause, Status};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::apiserver::request::Query;

/// Which version a list must have (`resourceVersion` and `resourceVersionMatch`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// The newest.
    Newest,
    /// Any version from this one on; 0 for any at all.
    NotOlderThan(i64),
    /// This one.
    Exactly(i64),
}

/// Checks the options of a list.
///
/// # Errors
/// 400 or 422 if options are invalid or contradict each other.
pub fn check_list(query: &Query, limit: i64) -> Result<Wanted, Status> {
    let mut causes = check_match(query);
    if query.contains("sendInitialEvents") {
        let why = "sendInitialEvents is forbidden for list";
        causes.push(Cause::forbidden("sendInitialEvents", why));
    }
    fail(&causes)?;
    let version = query.resource_version()?;
    if version.is_some_and(|version| version != 0) && !query.get("continue").is_empty() {
        let message = "specifying resource version is not allowed when using continue";
        return Err(Status::bad_request(message));
    }
    Ok(match (version, query.get("resourceVersionMatch")) {
        (None, _) => Wanted::Newest,
        // The token has the version.
        (Some(0), _) if !query.get("continue").is_empty() => Wanted::Newest,
        (Some(version), "Exact") => Wanted::Exactly(version),
        // The meaning of `limit` without `resourceVersionMatch`, which was added later.
        (Some(version), "") if version > 0 && limit > 0 => Wanted::Exactly(version),
        (Some(version), _) => Wanted::NotOlderThan(version),
    })
}

fn check_match(query: &Query) -> Vec<Cause> {
    let field = "resourceVersionMatch";
    let (wanted, version) = (query.get(field), query.get("resourceVersion"));
    let forbidden = |why: &str| vec![Cause::forbidden(field, why)];
    match wanted {
        "" => Vec::new(),
        _ if !query.get("continue").is_empty() => {
            forbidden("resourceVersionMatch is forbidden when continue is provided")
        }
        _ if version.is_empty() => {
            forbidden("resourceVersionMatch is forbidden unless resourceVersion is provided")
        }
        "Exact" if version == "0" => {
            forbidden("resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"")
        }
        "Exact" | "NotOlderThan" => Vec::new(),
        other => {
            vec![Cause::not_supported(field, &json!(other), &["Exact", "NotOlderThan", ""])]
        }
    }
}

/// Checks the options of a watch. Returns `sendInitialEvents`.
///
/// # Errors
/// 422 if options are invalid or contradict each other.
pub fn check_watch(query: &Query) -> Result<Option<bool>, Status> {
    let initial = query.option("sendInitialEvents");
    let field = "resourceVersionMatch";
    let cause = match (initial, query.get(field)) {
        (None, "") | (Some(_), "NotOlderThan") => return Ok(initial),
        (None, _) => {
            let why = "resourceVersionMatch is forbidden for watch unless sendInitialEvents is \
                       provided";
            Cause::forbidden(field, why)
        }
        (Some(_), "") => {
            let why = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
            Cause::forbidden(field, why)
        }
        (Some(_), other) => Cause::not_supported(field, &json!(other), &["NotOlderThan"]),
    };
    fail(&[cause]).map(|()| initial)
}

fn fail(causes: &[Cause]) -> Result<(), Status> {
    if causes.is_empty() {
        return Ok(());
    }
    Err(Status::invalid_kind("meta.k8s.io", "ListOptions", "", causes))
}

/// The position at which the next page of a list begins.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub struct Token {
    v: String,
    /// The revision of all pages; -1 for the newest one.
    pub rv: i64,
    /// The key below the prefix of the collection after which the page begins.
    start: String,
}

impl Token {
    /// Creates a token for the objects after `key`.
    pub fn after(revision: i64, prefix: &str, key: &str) -> Self {
        let start = format!("/{}\0", key.trim_prefix(prefix));
        Token { v: "meta.k8s.io/v1".to_string(), rv: revision, start }
    }

    /// Returns the text that clients send back.
    pub fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(json!(self).to_string())
    }

    /// Parses a token.
    ///
    /// # Errors
    /// 400 if it is no token of this server.
    pub fn decode(text: &str) -> Result<Self, Status> {
        let wrong = |why: String| {
            Status::bad_request(format!("invalid continue token: continue key is not valid: {why}"))
        };
        let bytes = URL_SAFE_NO_PAD.decode(text.trim_end_matches('='));
        let bytes = bytes.map_err(|error| {
            let at = match error {
                base64::DecodeError::InvalidByte(at, _) => at,
                _ => text.len().saturating_sub(1),
            };
            wrong(format!("illegal base64 data at input byte {at}"))
        })?;
        let token: Token = serde_json::from_slice(&bytes).map_err(|error| match bytes.first() {
            Some(first) if *first != b'{' => wrong(format!(
                "invalid character {:?} looking for beginning of value",
                char::from(*first)
            )),
            _ => wrong(error.to_string()),
        })?;
        if token.v != "meta.k8s.io/v1" {
            return Err(wrong(format!("unrecognized encoding version {:?}", token.v)));
        }
        Ok(token)
    }

    /// Returns the key after which the page begins.
    pub fn key(&self, prefix: &str) -> String {
        let start = self.start.trim_start_matches('/').trim_end_matches('\0');
        format!("{prefix}{start}")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn token_survives_its_encoding(revision in 0..1000i64, name in "[a-z/]{1,9}") {
            let prefix = "/registry/pods/";
            let token = Token::after(revision, prefix, &format!("{prefix}{name}"));
            let decoded = Token::decode(&token.encode()).unwrap();
            prop_assert_eq!(&decoded, &token);
            prop_assert_eq!(decoded.key(prefix), format!("{prefix}{}", name.trim_start_matches('/')));
        }

        #[test]
        fn invalid_token_is_rejected(text in "[a-zA-Z0-9=]{0,30}") {
            prop_assert!(Token::decode(&text).is_err());
        }
    }
}
