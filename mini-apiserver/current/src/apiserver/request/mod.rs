//! Parses method and URL of a request.

pub mod accept;
pub mod body;
pub mod call;
pub mod cost;
pub mod decoded;
pub mod dispatch;
pub mod fairness;
pub mod form;
pub mod layout;
pub mod notices;
pub mod options;
pub mod origin;
pub mod request_log;
pub mod respond;
pub mod writer;

use std::sync::Arc;
use std::time::Duration;

use apimachinery::selector::Selector;
use apimachinery::validate::formats::path_segment;
use apimachinery::{Cause, Resource, Status};
use http::Method;
use mini_apiserver_common::server::request::decode;
use serde_json::json;

use crate::apiserver::discovery::catalog::{self, Catalog};
use crate::rbac::attributes::is_set;
pub use mini_apiserver_common::server::request::Verb;

/// An object, a collection, or a subresource of an object.
#[derive(Clone, Debug)]
pub struct Target {
    /// The resource.
    pub resource: Arc<Resource>,
    /// The namespace; empty for all namespaces and for cluster-scoped kinds.
    pub namespace: String,
    /// The name of the object; empty for the collection.
    pub name: String,
    /// The subresource; empty for none.
    pub subresource: String,
    /// Whether the path has the old prefix for watches (`/api/v1/watch/…`).
    pub is_watch: bool,
}

impl Target {
    /// Returns the key of the object in etcd.
    pub fn key(&self) -> String {
        self.resource.key(&self.namespace, &self.name)
    }
}

/// Finds the resource of a path below `/api` or `/apis`. Returns `None` for other paths and for
/// those of discovery.
///
/// # Errors
/// 404 if the path names no known resource of a known group.
pub fn find_target(path: &str, catalog: &Catalog) -> Result<Option<Target>, Status> {
    let mut parts = Vec::with_capacity(8);
    parts.extend(path.split('/').skip(1).filter(|part| !part.is_empty()));
    let decoded: Vec<String>;
    if path.contains('%') {
        decoded = parts.iter().map(|part| decode(part, false)).collect();
        parts = decoded.iter().map(String::as_str).collect();
    }
    let (group, version, rest) = match &parts[..] {
        ["api", version, rest @ ..] if !rest.is_empty() => ("", *version, rest),
        ["apis", group, version, rest @ ..] if !rest.is_empty() => (*group, *version, rest),
        _ => return Ok(None),
    };
    let (is_watch, rest) = match rest {
        ["watch", rest @ ..] => (true, rest),
        rest => (false, rest),
    };
    if !catalog.has_group(group, None) {
        return Ok(None);
    }
    let (namespace, rest) = match rest {
        // These belong to the namespace itself.
        ["namespaces", _, "status" | "finalize"] => ("", rest),
        ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
        rest => ("", rest),
    };
    let (plural, name, subresource) = match rest {
        [plural] => (*plural, "", ""),
        [plural, name] => (*plural, *name, ""),
        [plural, name, subresource] => (*plural, *name, *subresource),
        _ => return Err(Status::no_such_path()),
    };
    let Some(resource) = catalog.find(group, version, plural) else {
        return if catalog::is_builtin(group) { Err(Status::no_such_path()) } else { Ok(None) };
    };
    if let Some(why) = path_segment(name).first().filter(|_| !name.is_empty()) {
        return Err(Status::bad_request(format!("Name parameter invalid: {name:?}: {why}")));
    }
    let needs_namespace = resource.is_namespaced && !name.is_empty();
    if resource.is_namespaced == namespace.is_empty() && (needs_namespace || !namespace.is_empty())
    {
        return Err(Status::no_such_path());
    }
    if !subresource.is_empty() && resource.subresource(subresource).is_none() {
        return Err(match resource.is_custom() {
            true => Status::not_found(resource, name),
            false => Status::no_such_path(),
        });
    }
    Ok(Some(Target {
        resource: resource.clone(),
        namespace: namespace.to_string(),
        name: name.to_string(),
        subresource: subresource.to_string(),
        is_watch,
    }))
}

/// The query parameters of a URL, in their order.
#[derive(Clone, Debug, Default)]
pub struct Query(Vec<(String, String)>);

impl Query {
    /// Parses the query of a URL.
    pub fn parse(query: &str) -> Self {
        Query(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    /// Returns the first value of a parameter; empty if it is absent.
    pub fn get(&self, name: &str) -> &str {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map_or("", |(_, value)| value.as_str())
    }

    /// Returns all values of a parameter.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Whether a parameter is present, with or without a value.
    pub fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|(known, _)| known == name)
    }

    /// Whether a flag is present with another value than `0` and `false`.
    pub fn flag(&self, name: &str) -> bool {
        self.option(name) == Some(true)
    }

    /// Returns a flag; `None` if it is absent.
    pub fn option(&self, name: &str) -> Option<bool> {
        self.all(name).next().map(is_set)
    }

    /// Checks `timeout`, which is a duration of Go.
    ///
    /// # Errors
    /// 400 if it is none.
    pub fn check_deadline(&self) -> Result<(), Status> {
        let text = self.get("timeout");
        if text.is_empty() || apimachinery::go::parse_duration(text).is_some() {
            return Ok(());
        }
        Err(Status::bad_request(format!(
            "invalid timeout specified in the request URL - time: invalid duration {text:?}"
        )))
    }

    /// Returns an integer.
    ///
    /// # Errors
    /// 400 if the value is no integer.
    pub fn integer(&self, name: &str) -> Result<Option<i64>, Status> {
        match self.all(name).next() {
            None => Ok(None),
            Some(text) => text.parse().map(Some).map_err(|_| {
                Status::bad_request(format!("strconv.ParseInt: parsing {text:?}: invalid syntax"))
            }),
        }
    }

    /// Returns `resourceVersion`; `None` if it is absent.
    ///
    /// # Errors
    /// 400 if the value is no version.
    pub fn resource_version(&self) -> Result<Option<i64>, Status> {
        match self.get("resourceVersion") {
            "" => Ok(None),
            text => match text.parse::<u64>().ok().and_then(|n| i64::try_from(n).ok()) {
                Some(version) => Ok(Some(version)),
                None => Err(Status::bad_request(format!(
                    "invalid resource version: resourceVersion: Invalid value: {text:?}: \
                     strconv.ParseUint: parsing {text:?}: invalid syntax"
                ))),
            },
        }
    }

    /// As [`Query::resource_version`], for a request that the watch cache of Kubernetes answers.
    ///
    /// # Errors
    /// 500 if the value is no version.
    pub fn cached_version(&self) -> Result<Option<i64>, Status> {
        self.resource_version().map_err(|status| {
            Status::new(500, "", status.message.trim_start_matches("invalid resource version: "))
        })
    }

    /// Returns `timeoutSeconds`.
    ///
    /// # Errors
    /// 400 if the value is no integer.
    pub fn timeout(&self) -> Result<Option<Duration>, Status> {
        let seconds = self.integer("timeoutSeconds")?.filter(|seconds| *seconds > 0);
        Ok(seconds.map(|seconds| Duration::from_secs(seconds.min(u32::MAX.into()) as u64)))
    }

    /// Returns the label and field selectors for a kind.
    ///
    /// # Errors
    /// 400 if a selector is invalid.
    pub fn selector(&self, resource: &Resource) -> Result<Selector, Status> {
        Selector::parse(self.get("labelSelector"), self.get("fieldSelector"), resource)
    }

    /// Whether the request must not change anything. `options` is the kind of options that error
    /// messages name, for example `CreateOptions`.
    ///
    /// # Errors
    /// 422 if `dryRun` has another value than `All`.
    pub fn is_dry_run(&self, options: &str) -> Result<bool, Status> {
        let values: Vec<&str> = self.all("dryRun").collect();
        check_dry_run(&values, options)
    }
}

/// Checks the values of `dryRun`.
///
/// # Errors
/// 422 if there is another value than `All`.
pub fn check_dry_run(values: &[&str], options: &str) -> Result<bool, Status> {
    if values.iter().any(|value| *value != "All") {
        let cause = Cause::not_supported("dryRun", &json!(values), &["All"]);
        return Err(Status::invalid_kind("meta.k8s.io", options, "", &[cause]));
    }
    Ok(!values.is_empty())
}

/// Returns the operation of a method on a target.
///
/// # Errors
/// 405 if the resource does not support it.
pub fn find_verb(method: &Method, target: &Target, query: &Query) -> Result<Verb, Status> {
    let is_collection = target.name.is_empty();
    // Only the handler of custom resources looks at the verb, which HEAD shares with GET.
    let method =
        if method == Method::HEAD && target.resource.is_custom() { &Method::GET } else { method };
    let verb = match (method, is_collection) {
        (&Method::GET, _) if target.is_watch && !target.subresource.is_empty() => {
            return Err(Status::no_such_path());
        }
        (&Method::GET, _) if target.is_watch || is_collection && query.flag("watch") => Verb::Watch,
        _ if target.is_watch => return Err(Status::method_not_allowed()),
        (&Method::GET, true) => Verb::List,
        (&Method::GET, false) => Verb::Get,
        (&Method::POST, _) if is_collection != target.subresource.is_empty() => {
            return Err(Status::method_not_allowed());
        }
        (&Method::PUT, true) if target.resource.is_custom() => {
            return Err(Status::bad_request("name must be provided"));
        }
        (&Method::POST | &Method::DELETE, true)
            if target.resource.is_namespaced && target.namespace.is_empty() =>
        {
            return Err(Status::method_not_allowed());
        }
        (&Method::POST, _) => Verb::Create,
        (&Method::PUT, false) => Verb::Update,
        (&Method::PATCH, false) => Verb::Patch,
        (&Method::DELETE, true) => Verb::DeleteCollection,
        (&Method::DELETE, false) => Verb::Delete,
        _ => return Err(unsupported(&target.resource, "")),
    };
    let verbs = match target.resource.subresource(&target.subresource) {
        Some(subresource) => &subresource.verbs,
        None => &target.resource.verbs,
    };
    if verbs.iter().any(|known| known == verb.name()) {
        Ok(verb)
    } else {
        Err(unsupported(&target.resource, verb.name()))
    }
}

fn unsupported(resource: &Resource, verb: &str) -> Status {
    if !resource.is_custom() {
        return Status::method_not_allowed();
    }
    let message =
        format!("{verb} is not supported on resources of kind {:?}", resource.qualified());
    Status::new(405, "MethodNotAllowed", message).about("", &resource.group, &resource.plural)
}

#[test]
fn path_with_escapes_names_the_same_target() {
    for path in ["/api/v1/namespaces/n/pods/a+b/status", "/api/v1/namespaces/%6e/p%6Fds/a+b/status"]
    {
        let target = find_target(path, &Catalog::default()).expect("known").expect("a target");
        assert_eq!((&*target.key(), &*target.subresource), ("/registry/pods/n/a+b", "status"));
    }
}
