//! A small Kubernetes control plane: release 1.35, and 1.2 to 1.10 with their bugs.
//!
//! Only what the manual shows is public: [`cluster::Local`], [`cluster::Description`] and [`tls::Authority`].
//! All other items are internal to anatomy, and can change in any release.
//!
//! The apiserver and its clients (controllers, scheduler, kubelet) communicate only over HTTP.
//! Every failure between them is therefore a failed request.
//!
//! | module | content | imports |
//! |---|---|---|
//! | [`cluster`] | chooses the programs of a release, and starts them | the other three |
//! | [`current`] | the apiserver and the controllers of 1.35 | `common` |
//! | `legacy` | the apiserver and the controllers of 1.2 to 1.10 | `common` |
//! | [`common`] | client, election, scheduler, kubelet, access to etcd | |
//!
//! The last three are crates, so that they compile side by side. All other modules at the top
//! are shorter paths to parts of these four.

pub mod cluster;

pub use mini_apiserver_current as current;
use mini_apiserver_legacy as legacy;

/// The parts that serve all releases.
pub mod common {
    pub use mini_apiserver_common::{
        controller, election, kubelet, rest_client, server, storage, tls, version,
    };
}

pub use cluster::{apiserver, control_plane, controllers, scheduler};
#[doc(hidden)]
pub use common::server::websocket;
pub use common::version::{UnknownVersion, Version};
pub use common::{election, kubelet, rest_client, tls};
pub use current::{housekeeping, rbac, workloads};
pub use legacy::objects;
