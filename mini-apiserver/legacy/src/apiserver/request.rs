//! Parses method and URL of a request.

use std::time::Duration;

use http::{Method, Uri};
use mini_apiserver_common::version::Version;

use crate::objects::Kind;
use crate::registry::selector::Selector;
use crate::status::Status;
pub use mini_apiserver_common::server::request::{Verb, decode};

/// A part of an object with its own path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Subresource {
    Binding,
    Scale,
    Status,
}

/// An object or a collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// For example `v1` or `extensions/v1beta1`.
    pub group_version: String,
    /// The kind.
    pub kind: Kind,
    /// The namespace; `None` for all namespaces.
    pub namespace: Option<String>,
    /// The name of the object; `None` for the collection.
    pub name: Option<String>,
    /// The part of the object, if the path names one.
    pub subresource: Option<Subresource>,
    /// Whether the path has the old prefix for watches (`/api/v1/watch/…`).
    pub watch: bool,
}

impl Target {
    /// Returns the namespace, or an empty string.
    pub fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or_default()
    }

    /// Returns the name of the object.
    ///
    /// # Errors
    /// 405 if the target is a collection.
    pub fn name(&self) -> Result<&str, Status> {
        self.name.as_deref().ok_or_else(|| Status::method_not_allowed("this method"))
    }
}

/// A parsed path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Path {
    /// An object or a collection.
    Object(Target),
    /// A non-resource URL.
    Other(String),
}

/// Method and URL of a request.
#[derive(Clone, Debug)]
pub struct RequestInfo {
    /// The target.
    pub path: Path,
    /// The operation.
    pub verb: Verb,
    /// The query parameters.
    pub query: Query,
    /// The path as received.
    pub raw_path: String,
}

impl RequestInfo {
    /// Parses method and URL.
    ///
    /// # Errors
    /// 404 if the path does not exist, 405 if the method is not supported.
    pub fn read(method: &Method, uri: &Uri, version: Version) -> Result<RequestInfo, Status> {
        let query = Query::read(uri.query().unwrap_or_default());
        let path = path(uri.path(), version)?;
        let single = match &path {
            Path::Object(target) => target.name.is_some(),
            Path::Other(_) => true,
        };
        let old_watch = matches!(&path, Path::Object(target) if target.watch);
        let verb = match *method {
            Method::GET if old_watch || !single && query.flag("watch") => Verb::Watch,
            Method::GET | Method::HEAD if single => Verb::Get,
            Method::GET | Method::HEAD => Verb::List,
            Method::POST => Verb::Create,
            Method::PUT => Verb::Update,
            Method::PATCH => Verb::Patch,
            Method::DELETE if single => Verb::Delete,
            Method::DELETE => Verb::DeleteCollection,
            _ => return Err(Status::method_not_allowed(method.as_str())),
        };
        Ok(RequestInfo { path, verb, query, raw_path: uri.path().to_string() })
    }

    /// Returns the resource for log messages, for example `pods`; empty for non-resource URLs.
    pub fn resource(&self) -> &'static str {
        match &self.path {
            Path::Object(target) => target.kind.resource(),
            Path::Other(_) => "",
        }
    }
}

fn path(raw: &str, version: Version) -> Result<Path, Status> {
    let raw = decode(raw, false);
    let parts: Vec<&str> = raw.split('/').filter(|part| !part.is_empty()).collect();
    let (group_version, rest) = match parts.as_slice() {
        ["api", "v1", rest @ ..] if !rest.is_empty() => ("v1".to_string(), rest),
        ["apis", group, version, rest @ ..] if !rest.is_empty() => {
            (format!("{group}/{version}"), rest)
        }
        _ => return Ok(Path::Other(raw)),
    };
    let (watch, rest) = match rest {
        ["watch", rest @ ..] => (true, rest),
        rest => (false, rest),
    };
    let (namespace, resource, rest) = match rest {
        // The subresources of a Namespace look like resources in that namespace.
        ["namespaces", _, "status" | "finalize"] | ["namespaces"] | ["namespaces", _] => {
            (None, "namespaces", &rest[1..])
        }
        ["namespaces", namespace, resource, rest @ ..] => {
            (Some(namespace.to_string()), *resource, rest)
        }
        [resource, rest @ ..] => (None, *resource, rest),
        [] => return Err(Status::no_such_path()),
    };
    // The old path of bindings: the body names the pod.
    let binding = (resource == "bindings").then_some(Kind::Pod);
    let kind = binding.or_else(|| Kind::of_resource(resource)).ok_or_else(Status::no_such_path)?;
    if !kind.is_served(&group_version, version) {
        return Err(Status::no_such_path());
    }
    let (name, subresource) = match rest {
        [] if binding.is_some() => (None, Some(Subresource::Binding)),
        [] => (None, None),
        [name] => (Some(name.to_string()), None),
        [name, "status"] if kind.has_status() => {
            (Some(name.to_string()), Some(Subresource::Status))
        }
        [name, "scale"] if kind == Kind::Deployment => {
            (Some(name.to_string()), Some(Subresource::Scale))
        }
        [name, "binding"] if kind == Kind::Pod => {
            (Some(name.to_string()), Some(Subresource::Binding))
        }
        _ => return Err(Status::no_such_path()),
    };
    if kind.is_namespaced() && namespace.is_none() && name.is_some() {
        return Err(Status::no_such_path());
    }
    Ok(Path::Object(Target { group_version, kind, namespace, name, subresource, watch }))
}

/// The query parameters of a URL, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query(Vec<(String, String)>);

impl Query {
    /// Parses the part after the `?`.
    pub fn read(raw: &str) -> Query {
        let pairs = raw.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decode(name, true), decode(value, true))
        });
        Query(pairs.collect())
    }

    /// Returns the first value of a parameter; empty if it is absent.
    pub fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
    }

    /// Whether a parameter is present and neither `false` nor `0`.
    pub fn flag(&self, name: &str) -> bool {
        self.0.iter().any(|(known, value)| known == name && value != "false" && value != "0")
    }

    /// Returns `resourceVersion`; `None` if it is absent or empty.
    ///
    /// # Errors
    /// 400 if it is not a number.
    pub fn revision(&self) -> Result<Option<i64>, Status> {
        let text = self.get("resourceVersion");
        if text.is_empty() {
            return Ok(None);
        }
        match text.parse::<i64>() {
            Ok(revision) if revision >= 0 => Ok(Some(revision)),
            _ => Err(Status::bad_request(format!(
                "resourceVersion: Invalid value: {text:?}: expected a number of 0 or more"
            ))),
        }
    }

    /// Returns the label and field selectors for objects of `kind`.
    ///
    /// # Errors
    /// 400 if a selector is invalid.
    pub fn selector(&self, kind: Kind) -> Result<Selector, Status> {
        Selector::parse(kind, self.get("labelSelector"), self.get("fieldSelector"))
    }

    /// Returns `timeoutSeconds` if it is a positive number.
    pub fn timeout_seconds(&self) -> Option<Duration> {
        let seconds: u64 = self.get("timeoutSeconds").parse().ok()?;
        (seconds > 0).then(|| Duration::from_secs(seconds.min(u32::MAX.into())))
    }

    /// Returns `timeout`, a Go duration such as `1m30s`, if it is valid.
    pub fn timeout(&self) -> Option<Duration> {
        let timeout = apimachinery::go::parse_duration(self.get("timeout"))?;
        timeout.is_positive().then(|| timeout.unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(method: &str, uri: &str) -> Result<RequestInfo, Status> {
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        RequestInfo::read(&method, &uri.parse().unwrap(), Version::V1_7)
    }

    #[test]
    fn verb_follows_from_method_and_path() {
        for (method, uri, verb, resource) in [
            ("GET", "/api/v1/namespaces/a/endpoints", Verb::List, "endpoints"),
            (
                "GET",
                "/api/v1/namespaces/a/endpoints?watch=true&resourceVersion=5",
                Verb::Watch,
                "endpoints",
            ),
            ("GET", "/api/v1/watch/namespaces/a/endpoints/b", Verb::Watch, "endpoints"),
            ("GET", "/api/v1/endpoints?watch=false", Verb::List, "endpoints"),
            ("GET", "/api/v1/namespaces", Verb::List, "namespaces"),
            ("GET", "/api/v1/namespaces/a", Verb::Get, "namespaces"),
            ("PUT", "/api/v1/namespaces/a/status", Verb::Update, "namespaces"),
            ("POST", "/api/v1/namespaces/a/pods/p/binding", Verb::Create, "pods"),
            ("POST", "/api/v1/namespaces/a/bindings", Verb::Create, "pods"),
            (
                "PATCH",
                "/apis/extensions/v1beta1/namespaces/a/deployments/d/scale",
                Verb::Patch,
                "deployments",
            ),
            (
                "DELETE",
                "/apis/apps/v1beta1/namespaces/a/deployments/d",
                Verb::Delete,
                "deployments",
            ),
            ("DELETE", "/api/v1/namespaces/a/pods", Verb::DeleteCollection, "pods"),
            ("GET", "/healthz", Verb::Get, ""),
        ] {
            let info = read(method, uri).unwrap_or_else(|status| panic!("{uri}: {status}"));
            assert_eq!((info.verb, info.resource()), (verb, resource), "{uri}");
        }
    }

    #[test]
    fn unknown_path_is_rejected_with_404() {
        for uri in [
            "/api/v1/colours",
            "/api/v1/pods/p",
            "/api/v1/namespaces/a/deployments",
            "/apis/apps/v1/namespaces/a/deployments",
            "/apis/apps/v1beta1/namespaces/a/daemonsets",
            "/api/v1/namespaces/a/endpoints/e/status",
            "/api/v1/namespaces/a/pods/p/log/x",
        ] {
            assert_eq!(read("GET", uri).unwrap_err().code, 404, "{uri}");
        }
    }

    #[test]
    fn query_parameters_are_decoded() {
        let info = read("GET", "/api/v1/pods?labelSelector=app%20in%20(a%2Cb)&fieldSelector=spec.nodeName%3Dn1&timeout=1m30s&timeoutSeconds=7").unwrap();
        assert_eq!(info.query.get("labelSelector"), "app in (a,b)");
        assert!(info.query.selector(Kind::Pod).is_ok());
        assert_eq!(info.query.timeout(), Some(Duration::from_secs(90)));
        assert_eq!(info.query.timeout_seconds(), Some(Duration::from_secs(7)));
        assert_eq!(info.query.revision(), Ok(None));
        assert!(read("GET", "/api/v1/pods?resourceVersion=x").unwrap().query.revision().is_err());
    }

    proptest! {
        #[test]
        fn parser_never_panics_on_any_url(path in "(/[a-z0-9%]{0,9}){0,7}", query in "[a-z=&%+0-9]{0,40}") {
            let uri = format!("/{path}?{query}");
            if let Ok(uri) = uri.parse::<Uri>()
                && let Ok(info) = RequestInfo::read(&Method::GET, &uri, Version::V1_7)
            {
                let _ = (info.query.revision(), info.query.timeout());
            }
        }
    }
}
