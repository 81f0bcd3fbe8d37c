//! What runs for an image.

use std::collections::BTreeSet;

use harness_containers::Selector;

use crate::Executable;

/// Maps a container image to the command that runs in its containers. Used with [`deployed`](crate::deployed()).
///
/// The command acts as the image's entry point. It also replaces the first word of a container's `command`, unless
/// that binary exists. It can start with a binary, a directory that holds a root file system, or an image archive
/// saved by docker, podman or skopeo. Environment variables set on an [`Executable`] override the pod's.
#[derive(Clone, Debug)]
#[must_use]
pub struct Image {
    pub(super) name: Option<Selector>,
    pub(super) command: Executable,
}

impl Image {
    /// Runs `command` for the one installed image that no other [`Image`] names.
    pub fn new(command: impl Into<Executable>) -> Self {
        Image { name: None, command: command.into() }
    }

    /// Runs `command` for the images that match `name`: either the last path segment without the tag, such as
    /// `postgres`, or a full reference in which `*` matches any text.
    pub fn named(name: impl Into<String>, command: impl Into<Executable>) -> Self {
        Image { name: Some(Selector(name.into())), command: command.into() }
    }
}

/// Returns the short names of images, as a list for a sentence.
pub(super) fn list<'a>(references: impl IntoIterator<Item = &'a str>) -> String {
    let names: BTreeSet<_> =
        references.into_iter().map(|it| format!("`{}`", Selector::of(it))).collect();
    Vec::from_iter(names).join(", ")
}

/// Returns the selector of an image without a name. `installed` are the images of the installed workloads.
pub(super) fn select_only(
    installed: &BTreeSet<&str>,
    named: &[&Selector],
) -> Result<Selector, String> {
    let open = installed.iter().copied().filter(|image| !named.iter().any(|it| it.matches(image)));
    let open: Vec<_> = open.collect();
    let paths: BTreeSet<_> =
        open.iter().map(|it| mini_apiserver::kubelet::repository(it)).collect();
    match Vec::from_iter(paths)[..] {
        [only] => Ok(Selector(only.to_owned())),
        [] if installed.is_empty() => {
            Err("an unnamed image refers to the installed workloads' image, but no workload is installed: install \
                the Deployment too, or write NAME=COMMAND"
                .to_owned())
        }
        [] => {
            Err("an image has no name, but every installed image already has a command: remove it, or write \
                NAME=COMMAND"
                .to_owned())
        }
        _ => Err(format!(
            "the installed workloads have several images ({}): write NAME=COMMAND with one of these names",
            list(open)
        )),
    }
}
