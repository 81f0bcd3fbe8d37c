//! The user of a container. Follows `verifyRunAsNonRoot` of the kubelet, and `WithUser` of containerd.

use std::collections::BTreeSet;
use std::path::Path;

use harness_programs::Image;
use harness_programs::contents::find_memberships;
pub(crate) use harness_programs::contents::{USERS, find_entry, find_home};
use harness_vtime::{Groups, Root};
use mini_apiserver::kubelet::engine::{ContainerConfig, Volume};
use mini_apiserver::rest_client::accessors;
use serde_json::Value;

/// The user of a command under `runAsNonRoot`: that of the distroless images.
const NON_ROOT: u32 = 65532;

/// Returns why `runAsNonRoot` does not allow the user of an image. The kubelet does not look names up.
pub(crate) fn find_violation(image: &Image, config: &ContainerConfig) -> Option<String> {
    let user = image.user.as_ref().filter(|_| config.is_non_root && config.user.is_none())?;
    let what = match user.parse::<i64>() {
        Ok(0) => "will run as root".to_owned(),
        Ok(_) => return None,
        Err(_) => format!("has non-numeric user ({user}), cannot verify user is non-root"),
    };
    let pod = &config.pod.object;
    let (name, namespace, uid) =
        (accessors::name(pod), accessors::namespace(pod), accessors::uid(pod));
    Some(format!(
        "container has runAsNonRoot and image {what} (pod: \"{name}_{namespace}({uid})\", container: {})",
        config.name
    ))
}

/// Returns the numbers of the container's user and group. `root` has no volumes yet.
pub(crate) fn find_ids(
    root: &Root,
    image: &Image,
    config: &ContainerConfig,
) -> Result<[u32; 2], String> {
    let name = match (config.user, &image.user) {
        (Some(user), _) => user.to_string(),
        (None, Some(user)) => user.clone(),
        (None, None) if config.is_non_root => {
            return Ok([NON_ROOT, config.group.unwrap_or(NON_ROOT)]);
        }
        (None, None) => "0".to_owned(),
    };
    let entry = find_entry(root, Path::new(USERS), &name).unwrap_or_default();
    let field = |index: usize| entry.get(index).and_then(|it| it.parse().ok());
    let user = match name.parse::<i64>() {
        Ok(number) => i32::try_from(number).ok().and_then(|it| it.try_into().ok()),
        Err(_) => {
            Some(field(2).ok_or(format!("no users found: {USERS} of the image lacks {name}"))?)
        }
    };
    let user = user.ok_or(format!("invalid USER value {name:?}: uid out of range"))?;
    Ok([user, config.group.or(field(3)).unwrap_or(0)])
}

/// Returns the `fsGroup` of a container's pod.
pub(crate) fn volume_group(config: &ContainerConfig) -> Option<u32> {
    number(&config.pod.object["spec"]["securityContext"]["fsGroup"])
}

/// Returns the groups of a container besides its own. `root` has no volumes yet.
pub(crate) fn find_groups(
    root: &Root,
    config: &ContainerConfig,
    [user, group]: [u32; 2],
) -> Groups {
    let context = &config.pod.object["spec"]["securityContext"];
    let given = accessors::items(context, "/supplementalGroups").iter().filter_map(number);
    let mut members = BTreeSet::from_iter(given.chain(volume_group(config)).chain([group]));
    if context["supplementalGroupsPolicy"] != "Strict" {
        members.extend(find_memberships(root, user));
    }
    let volumes = config.mounts.iter().map(|mount| {
        let group = volume_group(config).filter(|_| !matches!(mount.volume, Volume::Node(_)));
        let place = Path::new("/").join(&mount.path);
        (root.resolve(&place).unwrap_or(place), group)
    });
    Groups { members: members.into_iter().collect(), volumes: volumes.collect() }
}

fn number(id: &Value) -> Option<u32> {
    id.as_u64()?.try_into().ok()
}
