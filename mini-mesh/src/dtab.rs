//! Maps the `Host` of a request to a Kubernetes service.
//!
//! linkerd names services by paths and rewrites their prefixes with a delegation table. This proxy
//! has one rule: `/svc => /#/io.l5d.k8s/default/http` maps `/svc/ledger` to the port `http` of the
//! service `ledger` in the namespace `default`.

use std::fmt;

/// A delegation table with one rule, for the services of a Kubernetes namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dtab {
    namespace: String,
    port: String,
}

/// A name for the Kubernetes namer: `/#/io.l5d.k8s/<namespace>/<port>/<service>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The Kubernetes namespace.
    pub namespace: String,
    /// The name of the service's port.
    pub port: String,
    /// The Kubernetes service.
    pub service: String,
}

impl Dtab {
    /// Returns the rule `/svc => /#/io.l5d.k8s/<namespace>/<port>`.
    pub fn new(namespace: &str, port: &str) -> Self {
        Dtab { namespace: namespace.to_owned(), port: port.to_owned() }
    }

    /// Resolves `path`; `None` if the rule does not match or the service is missing.
    pub fn delegate(&self, path: &Path) -> Option<Target> {
        let mut segments = path.0.strip_prefix("/svc/")?.split('/');
        let service = segments.next().filter(|segment| !segment.is_empty())?;
        Some(Target {
            namespace: self.namespace.clone(),
            port: self.port.clone(),
            service: service.to_owned(),
        })
    }
}

impl fmt::Display for Dtab {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/svc=>/#/io.l5d.k8s/{}/{}", self.namespace, self.port)
    }
}

/// A logical name: `/svc/<host>`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path(String);

impl Path {
    /// Returns the path of the service `host`, or `None` for an empty host.
    ///
    /// A port stays part of the name (linkerd 1.0.0 `HeaderTokenIdentifier`). The name is converted
    /// to lower case, as Kubernetes requires.
    pub fn of_host(host: &str) -> Option<Self> {
        (!host.is_empty()).then(|| Path(format!("/svc/{}", host.to_ascii_lowercase())))
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_delegates_to_a_port_of_a_kubernetes_service() {
        let dtab = Dtab::new("default", "http");
        let target = dtab.delegate(&Path::of_host("Ledger").unwrap()).unwrap();
        assert_eq!((&*target.namespace, &*target.port), ("default", "http"));
        assert_eq!(target.service, "ledger");
        assert_eq!(dtab.to_string(), "/svc=>/#/io.l5d.k8s/default/http");
    }

    #[test]
    fn empty_host_has_no_path() {
        assert_eq!(Path::of_host(""), None);
    }
}
