//! The sizes and numbers that the world can simulate.

use harness_scenario::{Scenario, Settings, SystemKind};

use crate::base::topology;
use crate::services::generated_objects;

/// The lowest and the highest value of each number.
const NUMBERS: [(&str, f64, f64); 8] = [
    ("workers", 1.0, 1000.0),
    ("services", 0.0, 10_000.0),
    ("preemption", 0.0, 1.0),
    ("snapshot-count", 1.0, 1e9),
    ("reaction", 0.0, 1e6),
    ("recheck-interval", 0.0, 1e6),
    ("kubelet-qps", 1.0, 10_000.0),
    ("kubelet-burst", 1.0, 10_000.0),
];

/// The number of services that can begin a journey. Each has a port of its own, below the
/// ephemeral ports.
const ENTRIES_MAX: usize = 1000;

/// Checks that the system can be built with these settings, and that the workers have addresses for
/// all pods.
///
/// # Errors
/// The number that is out of range, or the number of workers that is needed.
pub fn check_capacity(scenario: &Scenario, settings: &Settings) -> Result<(), String> {
    for (name, min, max) in NUMBERS {
        let value = settings.number(name);
        if !(min..=max).contains(&value) {
            return Err(format!("{name} is {value}: the simulator supports {min} to {max}"));
        }
    }
    let scenario = &scenario.with_settings(settings)?;
    crate::programs::member::check(scenario, settings)?;
    if scenario.world == SystemKind::Standalone {
        return Ok(());
    }
    crate::programs::kubernetes::check(scenario, settings)?;
    let workers = settings.number("workers") as usize;
    let applications = generated_objects::as_deployed(
        scenario,
        &generated_objects::applications_with(scenario, settings),
    );
    let is_sidecar = |name: &str| {
        scenario.manifests.has_service(name) && scenario.manifests.workload(name).is_none()
    };
    let (mut pods, mut entries) = (0, 0);
    for app in applications.iter().filter(|app| !is_sidecar(&app.name)) {
        let replicas = app.replicas.map_or(workers, |replicas| replicas as usize);
        match app.entry {
            // An entry service uses a host port, so a node can run only one of its pods.
            Some(_) if replicas > workers => {
                let name = &app.name;
                return Err(format!(
                    "{name} is first in a journey's path, so its {replicas} replicas need \
                     {replicas} workers, but there are {workers}"
                ));
            }
            Some(_) => entries += 1,
            None => pods += replicas,
        }
    }
    if entries > ENTRIES_MAX {
        return Err(format!(
            "{entries} services are first in a journey's path, but the simulator supports \
             {ENTRIES_MAX}"
        ));
    }
    topology::check_pod_capacity(pods, workers)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use harness_scenario::Request;

    #[test]
    fn run_with_too_many_workers_is_an_error() {
        let mut scenario = harness_scenario::find("ordinary-day").expect("a built-in scenario");
        let workers = scenario.numbers.iter_mut().find(|number| number.name == "workers");
        workers.expect("it is declared").max = 1e5;
        let mut settings = scenario.defaults();
        settings.set(&scenario, "workers=100000").expect("it is in the range");
        let error = crate::run::run(&Request::new(Arc::new(scenario), settings, 0)).err();
        assert_eq!(
            error.expect("an error").to_string(),
            "workers is 100000: the simulator supports 1 to 1000"
        );
    }
}
