//! Tests with the real programs of Kubernetes: as the tested program, as parts of the cluster, or both.

use std::collections::BTreeSet;
use std::path::Path;

use harness_containers::control_plane::{Binary, Component, client_flags};
use serde_json::Value;

use crate::executable::Executable;
use crate::operator::OperatorTest;
use crate::real_plane::RealParts;
use crate::search::Fault;

/// The name that stands for the three programs of a folder.
const ALL: &str = "kubernetes";
/// Enough to move a pod.
const NODES: u8 = 2;
/// The controllers that work on the objects of each kind.
const CONTROLLERS: [(&str, &[&str]); 11] = [
    ("CronJob", &["cronjob", "job"]),
    ("DaemonSet", &["daemonset"]),
    ("Deployment", &["deployment", "replicaset"]),
    ("Job", &["job"]),
    ("PersistentVolumeClaim", &["persistentvolume-binder", "pv-protection", "pvc-protection"]),
    ("PodDisruptionBudget", &["disruption"]),
    ("ReplicaSet", &["replicaset"]),
    ("ReplicationController", &["replicationcontroller"]),
    ("ResourceQuota", &["resourcequota"]),
    ("Service", &["endpoint", "endpointslice"]),
    ("StatefulSet", &["statefulset"]),
];

/// The real programs that a test has been given.
#[derive(Clone, Debug, Default)]
pub struct Kubernetes {
    /// The three programs of a folder.
    plane: Option<[Binary; 3]>,
    manager: Option<Binary>,
    scheduler: Option<Binary>,
}

impl Kubernetes {
    /// The names of the programs.
    const NAMES: [&str; 3] = ["kube-controller-manager", "kube-scheduler", ALL];

    /// Adds a program with its flags, or a folder.
    ///
    /// # Errors
    /// The name is unknown, or the program is missing or too old.
    pub fn add(&mut self, name: &str, path: &Path, flags: Vec<String>) -> Result<(), String> {
        let (place, component) = match name {
            ALL if flags.is_empty() => {
                return Binary::find_all(path).map(|all| self.plane = Some(all));
            }
            ALL => return Err("a directory takes no flags".to_owned()),
            "kube-controller-manager" => (&mut self.manager, Component::ControllerManager),
            "kube-scheduler" => (&mut self.scheduler, Component::Scheduler),
            _ => return Err(format!("the name must be one of {}", Kubernetes::NAMES.join(", "))),
        };
        *place = Some(Binary { flags, ..Binary::find(component, path)? });
        Ok(())
    }

    /// Returns whether the apiserver is real.
    pub fn is_whole(&self) -> bool {
        self.plane.is_some()
    }

    /// Returns the programs of the same test on our apiserver.
    pub fn on_model(&self, has_operator: bool) -> Self {
        let tested = self
            .tested()
            .filter(|it| !has_operator && it.component == Component::ControllerManager);
        Kubernetes {
            plane: None,
            manager: tested.or(self.manager.as_ref()).cloned(),
            ..self.clone()
        }
    }

    /// Returns the folder of a given program, if the rest of a control plane is there too.
    pub fn folder(&self) -> Option<&Path> {
        let folder = self.manager.as_ref().or(self.scheduler.as_ref())?.path.parent()?;
        Binary::of_folder(folder).iter().all(|it| it.path.is_file()).then_some(folder)
    }

    /// Returns the program that faults strike in a test without an operator.
    fn tested(&self) -> Option<&Binary> {
        self.manager.as_ref().or(self.scheduler.as_ref()).or(self.plane.as_ref().map(|all| &all[1]))
    }

    fn parts(&self) -> RealParts {
        let of_plane = |index: usize| self.plane.as_ref().map(|all| all[index].clone());
        RealParts {
            apiserver: of_plane(0),
            manager: self.manager.clone().or_else(|| of_plane(1)),
            scheduler: self.scheduler.clone().or_else(|| of_plane(2)),
            ..RealParts::default()
        }
    }

    /// Makes the programs parts of the cluster of an operator's test.
    pub fn beside(&self, mut test: OperatorTest) -> OperatorTest {
        set_parts(&mut test, self.parts());
        test
    }

    /// Returns the test of the controller-manager or the scheduler. `steps` are the objects of
    /// the workload, each with whether it deletes them. `executable` makes the command of these words.
    ///
    /// # Errors
    /// There is no such program, or that of `executable`.
    pub fn test(
        &self,
        steps: &[(crate::Manifests, bool)],
        replicas: u8,
        executable: impl FnOnce(&[String]) -> Result<Executable, String>,
    ) -> Result<OperatorTest, String> {
        let (tested, mut parts) =
            (self.tested().ok_or("the test has no binary to run")?, self.parts());
        let mut flags = [client_flags(replicas > 1), tested.flags.clone()].concat();
        let objects = || steps.iter().flat_map(|(manifests, _)| &manifests.objects);
        if tested.component == Component::Scheduler {
            (parts.scheduler, parts.tests_scheduler) = (None, true);
        } else {
            parts.manager = self.plane.as_ref().map(|all| all[1].clone());
            parts.tested_controllers = Some(given_controllers(&flags).unwrap_or_else(|| {
                let names =
                    controllers_of(steps.iter().map(|(it, deletes)| (&it.objects[..], *deletes)));
                flags.push(format!("--controllers={}", names.join(",")));
                names
            }));
        }
        // Neither program reads the variable.
        let line = r#"exec "$0" --kubeconfig "$KUBECONFIG" "$@""#;
        let words = ["sh", "-c", line, &tested.path.to_string_lossy()].map(str::to_owned);
        let mut test = crate::executable(executable(&[&words[..], &flags].concat())?).nodes(NODES);
        test.case.is_administrator = true;
        // No controller replaces a single pod, and a Job counts a lost one as a failure.
        let has_tasks =
            objects().any(|it| ["Job", "CronJob", "Pod"].iter().any(|kind| it["kind"] == *kind));
        // Two of these programs are right only with an election. A restart with an old cache is a known bug of
        // client-go (kubernetes#59848), which would be the first finding of every test.
        let is_known = |it: &Fault| matches!(it, Fault::SecondReplica | Fault::StaleCache);
        test.settings.faults.retain(|it| !(is_known(it) || has_tasks && it.changes_objects()));
        // The controllers repeat what fails, so their remaining bugs are races between their caches.
        test.settings.favours_late_watches = true;
        set_parts(&mut test, parts);
        Ok(test)
    }
}

fn set_parts(test: &mut OperatorTest, parts: RealParts) {
    let programs = [&parts.apiserver, &parts.manager, &parts.scheduler].into_iter().flatten();
    test.settings.files.extend(programs.map(|it| it.path.clone()));
    if parts.has_programs() {
        test.settings.identity.push(format!("{parts:?}"));
    }
    test.settings.cluster.real = parts;
}

/// Returns the names in the flags `--controllers`, if there are any.
fn given_controllers(flags: &[String]) -> Option<Vec<String>> {
    let lists = flags.iter().enumerate().filter_map(|(index, flag)| {
        match flag.strip_prefix("--controllers")? {
            "" => flags.get(index + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        }
    });
    let names = Vec::from_iter(lists.flat_map(|list| list.split(',')).map(str::to_owned));
    (!names.is_empty()).then_some(names)
}

/// Returns the controllers that a workload sets to work, or `*` if it has no such object. Each further one would add
/// its lists and watches to every run, and to the moments among which a search has to choose.
fn controllers_of<'a>(steps: impl Iterator<Item = (&'a [Value], bool)>) -> Vec<String> {
    let mut names = BTreeSet::<&&str>::new();
    for (object, is_deleted) in
        steps.flat_map(|(objects, deletes)| objects.iter().map(move |it| (it, deletes)))
    {
        let own = CONTROLLERS.iter().filter(|(kind, _)| object["kind"] == *kind);
        names.extend(own.flat_map(|(_, names)| *names));
        let has_lifetime = object["spec"].to_string().contains("ttlSecondsAfterFinished");
        let others = [
            (&"garbagecollector", is_deleted),
            (&"namespace", is_deleted && object["kind"] == "Namespace"),
            (&"ttl-after-finished", has_lifetime),
        ];
        names.extend(others.into_iter().filter(|(_, is_needed)| *is_needed).map(|(name, _)| name));
    }
    if names.is_empty() {
        vec!["*".to_owned()]
    } else {
        names.into_iter().map(|it| (*it).to_owned()).collect()
    }
}

impl OperatorTest {
    /// Says which controllers are tested, if the program is a real controller-manager.
    #[doc(hidden)]
    pub fn describe_controllers(&self) -> Option<String> {
        let parts = &self.settings.cluster.real;
        let names = parts.tested_controllers.as_ref().filter(|it| it[..] != ["*"])?.join(",");
        let others = if parts.manager.is_some() { "run without faults" } else { "are simulated" };
        Some(format!(
            "kube-controller-manager is tested with --controllers={names}; the other controllers {others}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn workload_selects_its_controllers_unless_a_flag_does() {
        let of = |object: Value, is_deleted| {
            controllers_of([(&[object][..], is_deleted)].into_iter()).join(",")
        };
        assert_eq!(of(json!({ "kind": "CronJob" }), false), "cronjob,job");
        assert_eq!(
            of(json!({ "kind": "Job", "spec": { "ttlSecondsAfterFinished": 1 } }), false),
            "job,ttl-after-finished"
        );
        assert_eq!(of(json!({ "kind": "Namespace" }), true), "garbagecollector,namespace");
        assert_eq!(of(json!({ "kind": "ConfigMap" }), false), "*");
        let given =
            |line: &str| given_controllers(&Vec::from_iter(line.split(' ').map(str::to_owned)));
        assert_eq!(
            given("-v=2 --controllers a,b --controllers=-c"),
            Some(["a", "b", "-c"].map(str::to_owned).into())
        );
        assert_eq!(given("--controller-start-interval=1s"), None);
    }
}
