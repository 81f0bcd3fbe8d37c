//! The kinds of objects: names, paths and keys.
//!
//! Keys in etcd are those of Kubernetes, which can differ from the resource's name (kubernetes
//! 1.7.8, pkg/kubeapiserver/default_storage_factory_builder.go, `SpecialDefaultResourcePrefixes`).

use mini_apiserver_common::version::Version;

/// A kind of object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the names are those of Kubernetes")]
pub enum Kind {
    ConfigMap,
    DaemonSet,
    Deployment,
    Endpoints,
    Namespace,
    Node,
    Pod,
    Secret,
    Service,
}

impl Kind {
    /// All kinds, ordered by name.
    pub const ALL: [Kind; 9] = [
        Kind::ConfigMap,
        Kind::DaemonSet,
        Kind::Deployment,
        Kind::Endpoints,
        Kind::Namespace,
        Kind::Node,
        Kind::Pod,
        Kind::Secret,
        Kind::Service,
    ];

    /// Returns the name in a document's `kind`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::ConfigMap => "ConfigMap",
            Kind::DaemonSet => "DaemonSet",
            Kind::Deployment => "Deployment",
            Kind::Endpoints => "Endpoints",
            Kind::Namespace => "Namespace",
            Kind::Node => "Node",
            Kind::Pod => "Pod",
            Kind::Secret => "Secret",
            Kind::Service => "Service",
        }
    }

    /// Returns the name in a URL.
    pub fn resource(self) -> &'static str {
        match self {
            Kind::ConfigMap => "configmaps",
            Kind::DaemonSet => "daemonsets",
            Kind::Deployment => "deployments",
            Kind::Endpoints => "endpoints",
            Kind::Namespace => "namespaces",
            Kind::Node => "nodes",
            Kind::Pod => "pods",
            Kind::Secret => "secrets",
            Kind::Service => "services",
        }
    }

    /// Returns the short names that kubectl accepts.
    pub fn short_names(self) -> &'static [&'static str] {
        match self {
            Kind::ConfigMap => &["cm"],
            Kind::DaemonSet => &["ds"],
            Kind::Deployment => &["deploy"],
            Kind::Endpoints => &["ep"],
            Kind::Namespace => &["ns"],
            Kind::Node => &["no"],
            Kind::Pod => &["po"],
            Kind::Secret => &[],
            Kind::Service => &["svc"],
        }
    }

    /// Returns the kind with the given name in a URL.
    pub fn of_resource(resource: &str) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.resource() == resource)
    }

    /// Returns the group in messages; empty for the core group.
    pub fn group(self) -> &'static str {
        match self {
            Kind::DaemonSet | Kind::Deployment => "extensions",
            _ => "",
        }
    }

    /// Returns the qualified name in messages, for example `deployments.extensions` or `pods`.
    pub fn qualified(self) -> String {
        match self.group() {
            "" => self.resource().to_string(),
            group => format!("{}.{group}", self.resource()),
        }
    }

    /// Whether objects belong to namespaces.
    pub fn is_namespaced(self) -> bool {
        !matches!(self, Kind::Namespace | Kind::Node)
    }

    /// Whether `group_version` serves the kind in a release. `apps` was added in three steps:
    /// v1beta1 in 1.6, v1beta2 in 1.8, v1 in 1.9.
    pub fn is_served(self, group_version: &str, version: Version) -> bool {
        let since = match (self, group_version) {
            (Kind::Deployment | Kind::DaemonSet, "extensions/v1beta1") => Version::V1_2,
            (Kind::Deployment, "apps/v1beta1") => Version::V1_7,
            (Kind::Deployment | Kind::DaemonSet, "apps/v1beta2") => Version::V1_8,
            (Kind::Deployment | Kind::DaemonSet, "apps/v1") => Version::V1_10,
            (Kind::Deployment | Kind::DaemonSet, _) => return false,
            (_, "v1") => Version::V1_2,
            _ => return false,
        };
        version >= since
    }

    /// Returns the group version of stored objects.
    pub fn storage_version(self) -> &'static str {
        match self {
            Kind::DaemonSet | Kind::Deployment => "extensions/v1beta1",
            _ => "v1",
        }
    }

    /// Returns the prefix of all keys of the kind, with a trailing slash.
    pub fn prefix(self) -> String {
        let directory = match self {
            Kind::Endpoints => "services/endpoints",
            Kind::Service => "services/specs",
            Kind::Node => "minions",
            _ => self.resource(),
        };
        format!("/registry/{directory}/")
    }

    /// Returns the key of one object.
    pub fn key(self, namespace: &str, name: &str) -> String {
        if self.is_namespaced() {
            format!("{}{namespace}/{name}", self.prefix())
        } else {
            format!("{}{name}", self.prefix())
        }
    }

    /// Returns the number of past events that the watch cache keeps: 100, or 1000 for frequently
    /// changing kinds (kubernetes 1.7.8, pkg/registry/cachesize/cachesize.go, for a small cluster).
    pub(crate) fn watch_window(self) -> usize {
        match self {
            Kind::Endpoints | Kind::Node | Kind::Pod | Kind::Service => 1000,
            _ => 100,
        }
    }

    /// Whether the kind has the subresource `/status`.
    pub fn has_status(self) -> bool {
        !matches!(self, Kind::ConfigMap | Kind::Endpoints | Kind::Secret)
    }
}
