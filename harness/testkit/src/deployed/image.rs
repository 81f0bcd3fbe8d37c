//! What runs for an image.

use std::collections::BTreeSet;

use harness_containers::Selector;

use crate::Executable;

/// What runs for the containers of an image, for [`deployed`](crate::deployed()).
///
/// The command is the image's entry point. It also stands for the first word of a container's `command`, unless that
/// program exists. In place of a program, its first word can be a folder with a root file system, or an image that
/// docker, podman or skopeo has saved. The variables of an [`Executable`] replace those of the pod.
#[derive(Clone, Debug)]
#[must_use]
pub struct Image {
    pub(super) name: Option<Selector>,
    pub(super) command: Executable,
}

impl Image {
    /// Takes the command for the only image of the installed workloads that no other [`Image`] names.
    pub fn new(command: impl Into<Executable>) -> Self {
        Image { name: None, command: command.into() }
    }

    /// Takes the command for the images with a name: the last part of their path without the tag, as `postgres`, or a
    /// whole reference in which `*` stands for any text.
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
            Err("an image without a name is that of the installed workloads, but there is \
                                           none: install the Deployment too, or write NAME=COMMAND"
                .to_owned())
        }
        [] => {
            Err("an image has no name, but all images of the installed workloads are named already"
                .to_owned())
        }
        _ => Err(format!(
            "the installed workloads have several images ({}): write NAME=COMMAND with one of these names",
            list(open)
        )),
    }
}
