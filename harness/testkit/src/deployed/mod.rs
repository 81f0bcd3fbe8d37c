//! Tests an operator as it is deployed: its workloads are installed, and the kubelets start its programs.
//!
//! `harness-containers` runs them. Their requests to the apiserver pass the gateway, so faults, checks and reports are
//! those of [`operator`](mod@crate::operator).

mod host;
mod image;

pub use image::Image;

use harness_env::WallTime;

use crate::operator::{OperatorTest, hosted};

/// Enough for a database whose replicas avoid each other.
const NODES: u8 = 3;
/// 5 January 2026, a Monday.
const DATE: WallTime = WallTime::from_unix(1_767_571_200);

/// Tests an operator in the pods that its manifests deploy.
///
/// Containers that use one of `images` run real binaries in virtual time. All other containers are simulated.
/// Requires Linux 5.12 or newer on x86-64.
///
/// ```no_run
/// use anatomy::{Image, Manifests};
///
/// anatomy::deployed([Image::new("./bin/manager"), Image::named("redis", "redis-server")])
///     .install("deploy.yaml")
///     .apply(Manifests::read("config/samples").unwrap())
///     .test();
/// ```
///
/// The test fails the `host` check if a binary cannot run or an image matches no container.
pub fn deployed(images: impl IntoIterator<Item = Image>) -> OperatorTest {
    let images: Vec<_> = images.into_iter().collect();
    let stand_ins: Vec<_> = images.iter().flat_map(|it| it.command.stand_ins.clone()).collect();
    let mut test = hosted(host::Deployed::new(&images, stand_ins.clone())).nodes(NODES).date(DATE);
    for image in &images {
        test.settings.identity.push(format!("{:?}", image.name));
        image.command.identify(&mut test.settings);
    }
    test.with_stand_ins(stand_ins)
}
