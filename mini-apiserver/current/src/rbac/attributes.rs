//! The properties of a request that decide whether it is allowed (apiserver `RequestInfo`).

use mini_apiserver_common::server::request::decode;

/// An action on a resource or on a path.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Attributes {
    /// The verb; for a path, the method in lower case.
    pub verb: String,
    /// The API group; empty for the core group.
    pub group: String,
    /// The API version. No rule depends on it.
    pub version: String,
    /// The plural name of the resource; empty for an action on a path.
    pub resource: String,
    /// The subresource; empty for none.
    pub subresource: String,
    /// The namespace; empty for the scope of the cluster. A Namespace is in itself.
    pub namespace: String,
    /// The name of the object; empty for a collection, unless a field selector names one object.
    pub name: String,
    /// The path of an action without a resource.
    pub path: String,
}

impl Attributes {
    /// Returns an action on an object, or with an empty `name` on a collection.
    pub(crate) fn of_object(
        verb: &str,
        group: &str,
        resource: &str,
        namespace: &str,
        name: &str,
    ) -> Self {
        Attributes {
            verb: verb.to_string(),
            group: group.to_string(),
            resource: resource.to_string(),
            namespace: namespace.to_string(),
            name: name.to_string(),
            ..Attributes::default()
        }
    }

    /// Returns an action on a path.
    pub(crate) fn of_path(verb: &str, path: &str) -> Self {
        Attributes { verb: verb.to_string(), path: path.to_string(), ..Attributes::default() }
    }

    /// Returns the action of an HTTP request. `uri` is its path with the query. The resource need not
    /// exist.
    pub fn of_request(method: &str, uri: &str) -> Self {
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        // The apiserver splits a path in the same way, so it serves what was authorised.
        let parts = path.split('/').filter(|part| !part.is_empty());
        let parts: Vec<String> = parts.map(|part| decode(part, false)).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let (group, version, rest) = match &parts[..] {
            ["api", version, rest @ ..] if !rest.is_empty() => ("", *version, rest),
            ["apis", group, version, rest @ ..] if !rest.is_empty() => (*group, *version, rest),
            _ => return Attributes::of_path(&method.to_lowercase(), &decode(path, false)),
        };
        let (is_watch, rest) = match rest {
            ["watch", rest @ ..] if !rest.is_empty() => (true, rest),
            rest => (false, rest),
        };
        let (namespace, rest) = match rest {
            ["namespaces", name] | ["namespaces", name, "status" | "finalize", ..] => (*name, rest),
            ["namespaces", namespace, rest @ ..] => (*namespace, rest),
            rest => ("", rest),
        };
        let [resource, name, subresource] = [0, 1, 2].map(|at| rest.get(at).copied().unwrap_or(""));
        let parameter = |wanted: &str| {
            let mut all = form_urlencoded::parse(query.as_bytes());
            all.find(|(name, _)| name == wanted).map(|(_, value)| value)
        };
        let verb = match method {
            "GET" | "HEAD" if is_watch => "watch",
            "GET" | "HEAD" if !name.is_empty() => "get",
            "GET" | "HEAD" if parameter("watch").is_some_and(|value| is_set(&value)) => "watch",
            "GET" | "HEAD" => "list",
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            "DELETE" if name.is_empty() => "deletecollection",
            "DELETE" => "delete",
            _ => "",
        };
        let fields = parameter("fieldSelector").unwrap_or_default();
        let is_listing = name.is_empty() && !is_watch && matches!(verb, "list" | "watch");
        let name = if is_listing { selected_name(&fields) } else { name };
        Attributes {
            version: version.to_string(),
            subresource: subresource.to_string(),
            ..Attributes::of_object(verb, group, resource, namespace, name)
        }
    }

    /// Returns the resource as rules name it, for example `pods/log`.
    pub(crate) fn resource_path(&self) -> String {
        match self.subresource.as_str() {
            "" => self.resource.clone(),
            subresource => format!("{}/{subresource}", self.resource),
        }
    }
}

/// Whether the value of a present parameter sets a flag (`Convert_Slice_string_To_bool`).
pub(crate) fn is_set(value: &str) -> bool {
    value != "0" && !value.eq_ignore_ascii_case("false")
}

/// Returns the name that a field selector requires; empty for none.
fn selected_name(selector: &str) -> &str {
    if selector.contains('\\') {
        return "";
    }
    let mut names = selector.split(',').filter_map(|term| term.strip_prefix("metadata.name="));
    names.next().map_or("", |name| name.trim_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_gives_the_attributes_of_kubernetes() {
        for (request, expected) in [
            ("GET /api/v1/pods", "list||pods|||"),
            ("GET /api/v1/pods?watch=1", "watch||pods|||"),
            (
                "GET /api/v1/pods?watch=false&fieldSelector=a=b,metadata.name%3D%3Dx",
                "list||pods||x|",
            ),
            ("GET /api/v1/pods?fieldSelector=metadata.name!=x", "list||pods|||"),
            ("GET /api/v1/watch/namespaces/n/pods/p", "watch||pods|n|p|"),
            ("DELETE /api/v1/watch/namespaces/n/pods/p", "delete||pods|n|p|"),
            (
                "DELETE /api/v1/namespaces/n/pods?fieldSelector=metadata.name=p",
                "deletecollection||pods|n||",
            ),
            (
                "PATCH /apis/apps/v1/namespaces/n/deployments/d/scale",
                "patch|apps|deployments/scale|n|d|",
            ),
            ("GET //%61pi//v1/namespaces/n/", "get||namespaces|n|n|"),
            ("PUT /api/v1/namespaces/n/finalize", "update||namespaces/finalize|n|n|"),
            ("POST /api/v1/namespaces", "create||namespaces|||"),
            ("GET /apis/apps/v1?timeout=32s", "get|||||/apis/apps/v1"),
        ] {
            let (method, uri) = request.split_once(' ').expect("two words");
            let it = Attributes::of_request(method, uri);
            let resource = it.resource_path();
            let found = [it.verb, it.group, resource, it.namespace, it.name, it.path];
            assert_eq!(found.join("|"), expected, "{request}");
        }
    }
}
