//! Finds the programs of a control plane, and checks their release.

use std::path::{Path, PathBuf};
use std::time::Duration;

use harness_programs::{Spec, require_namespaces, run_offline};
use harness_vtime::{Clock, Isolation};

/// The oldest release whose flags and API fit our kubelets.
const MINOR_MIN: u32 = 33;
/// The virtual time in which a program has to print its release.
const ANSWER_TIME: Duration = Duration::from_secs(10);

/// A program of the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    /// kube-apiserver.
    Apiserver,
    /// kube-controller-manager.
    ControllerManager,
    /// kube-scheduler.
    Scheduler,
}

impl Component {
    /// In the order in which a cluster starts them.
    pub const ALL: [Component; 3] =
        [Component::Apiserver, Component::ControllerManager, Component::Scheduler];

    /// Returns the name of its file in a release.
    pub fn name(self) -> &'static str {
        match self {
            Component::Apiserver => "kube-apiserver",
            Component::ControllerManager => "kube-controller-manager",
            Component::Scheduler => "kube-scheduler",
        }
    }
}

/// A program of a release that can run here.
#[derive(Clone, Debug)]
pub struct Binary {
    /// Which of the three it is.
    pub component: Component,
    /// Its file on this machine.
    pub path: PathBuf,
    /// The user's flags. They follow ours, and so replace them.
    pub flags: Vec<String>,
}

impl Binary {
    /// Checks a program. A plain name is one in the current folder, or else on the `PATH`. Call it outside of the
    /// simulation.
    ///
    /// # Errors
    /// It does not exist, cannot run in virtual time, or is not of Kubernetes 1.33 or newer.
    pub fn find(component: Component, written: &Path) -> Result<Self, String> {
        require_namespaces()
            .map_err(|why| format!("{} needs namespaces: {why}", component.name()))?;
        let is_plain = written.components().count() == 1 && !written.exists();
        let folders = std::env::var_os("PATH").filter(|_| is_plain).unwrap_or_default();
        let found =
            std::env::split_paths(&folders).map(|it| it.join(written)).find(|it| it.is_file());
        let path = std::path::absolute(found.as_deref().unwrap_or(written))
            .map_err(|_| "the path is empty".to_owned())?;
        if !path.is_file() {
            let what = if path.exists() { "is not a file" } else { "does not exist" };
            return Err(format!(
                "{} {what}; conda-forge's kubernetes-server has {}",
                written.display(),
                component.name()
            ));
        }
        let answer = ask_for_release(&path).map_err(|error| error.to_string())?;
        check_release(&answer).map_err(|why| format!("{} {why}", written.display()))?;
        Ok(Binary { component, path, flags: Vec::new() })
    }

    /// Returns the programs of a folder, in the order of [`Component::ALL`], without checking them.
    pub fn of_folder(folder: &Path) -> [Binary; 3] {
        Component::ALL.map(|component| Binary {
            component,
            path: folder.join(component.name()),
            flags: Vec::new(),
        })
    }

    /// As [`Binary::find`], for the three programs of a folder.
    ///
    /// # Errors
    /// The folder lacks one, or as [`Binary::find`].
    pub fn find_all(folder: &Path) -> Result<[Binary; 3], String> {
        let [apiserver, manager, scheduler] = Binary::of_folder(folder).map(|it| {
            if it.path.is_file() {
                return Binary::find(it.component, &it.path);
            }
            Err(format!(
                "{} has no {}: expected a directory with kube-apiserver, kube-controller-manager \
                 and kube-scheduler",
                folder.display(),
                it.component.name()
            ))
        });
        Ok([apiserver?, manager?, scheduler?])
    }
}

/// Returns the last line of `--version`. Virtual time keeps any other program from hanging or reaching the network.
fn ask_for_release(path: &Path) -> Result<String, harness_vtime::Error> {
    let spec = Spec { directory: Some("/".into()), ..Spec::new([path, "--version".as_ref()]) };
    let mut clock = Clock { elapsed: Duration::ZERO, wall: Duration::ZERO };
    let (_, log) = run_offline(spec.launch(&Isolation::Namespaces)?, &mut clock, ANSWER_TIME)?;
    Ok(log.last().map_or_default(|line| line.text.clone()))
}

/// Accepts `Kubernetes v1.34.3`, and the `v0.0.0` of a build from source without a tag.
fn check_release(answer: &str) -> Result<(), String> {
    let numbers = || {
        let mut parts = answer.trim().strip_prefix("Kubernetes v")?.split('.');
        Some((parts.next()?.parse::<u32>().ok()?, parts.next()?.parse::<u32>().ok()?))
    };
    match numbers() {
        Some((0, 0)) => Ok(()),
        Some(release) if release >= (1, MINOR_MIN) => Ok(()),
        Some((major, minor)) => {
            Err(format!("is from Kubernetes {major}.{minor}: expected 1.{MINOR_MIN} or newer"))
        }
        None => {
            let answer: String = answer.chars().take(80).collect();
            Err(format!("is not a Kubernetes binary: `--version` prints {answer:?}"))
        }
    }
}

#[test]
fn release_is_accepted_from_1_33_on_and_without_a_tag() {
    for version in ["1.33.0", "1.34.3+k3s1", "1.100.0-alpha.1", "2.0.0", "0.0.0-master+$Format:%H$"]
    {
        assert_eq!(check_release(&format!("Kubernetes v{version}")), Ok(()));
    }
    for (answer, why) in [
        ("Kubernetes v1.9.8", "is from Kubernetes 1.9: expected 1.33 or newer"),
        ("Kubernetes v1.32.11", "is from Kubernetes 1.32"),
        ("etcd Version: 3.4.23", "is not a Kubernetes binary"),
        ("", "is not a Kubernetes binary"),
    ] {
        assert!(check_release(answer).is_err_and(|it| it.starts_with(why)), "{answer}");
    }
}
