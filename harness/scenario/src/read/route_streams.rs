//! Checks the `routes-*` keys of services, steps and `[nodes]`.

use std::collections::{BTreeMap, BTreeSet};

use super::file::File;
use super::keys;
use super::services::{all_keys, check_callee, reaches};
use crate::error::{Problem, problem};
use crate::platform::{Profile, Role, Schema};
use crate::{Scenario, placeholder};

const FROM: &str = "routes-from";

pub(super) fn check(file: &File, scenario: &Scenario) -> Result<(), Problem> {
    // Each table with its service, its source and its destinations. `[nodes]` has no service.
    let mut tables = Vec::new();
    for (name, written) in all_keys(file) {
        let profile = Profile::of(&keys::read::<Profile>(written)?);
        tables.push((Some(name), written, profile.routes_from, profile.routes_to));
    }
    if let Some((written, nodes)) = file.nodes.as_ref().zip(scenario.platform.nodes.clone()) {
        tables.push((None, written.get_ref(), nodes.routes_from, nodes.routes_to));
    }
    let with_source = tables.iter().filter(|(_, written, ..)| written.contains_key(FROM));
    let with_source = BTreeSet::from_iter(with_source.map(|(name, ..)| *name));
    let manifests = &scenario.manifests;
    let mut graph: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (name, written, source, destinations) in tables {
        let Some(key) = written.keys().find(|key| key.get_ref().starts_with("routes-")) else {
            continue;
        };
        let wrong = |why: &str| Err(problem(key.span(), format!("`{}` {why}", key.get_ref())));
        if scenario.has_mesh() {
            return wrong(
                "cannot be used with the built-in mesh; add `manifests = []` to turn that off",
            );
        }
        if name.is_some_and(|it| manifests.has_service(it) && manifests.workload(it).is_none()) {
            return wrong("is set on a sidecar; set it on its pod's service");
        }
        if !with_source.contains(&name) && !name.is_some_and(placeholder::is_in) {
            return wrong("needs `routes-from`");
        }
        for to in destinations.iter().filter(|it| scenario.platform.profile(it).role != Role::Dns) {
            check_callee(scenario, to, written["routes-to"].span())?;
        }
        let Some(source) = source else { continue };
        if !scenario.runs_on_every_node(&source) {
            check_callee(scenario, &source, written[FROM].span())?;
        }
        if let Some(name) = name {
            if reaches(&graph, &source, name) {
                let why = format!("`{name}` would take its routes from itself, through `{source}`");
                return Err(problem(written[FROM].span(), why));
            }
            graph.entry(name).or_default().insert(source);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::Scenario;
    use crate::tests::manifests::{SCENARIO, WEB};

    fn parse(manifest: &str, keys: &str) -> Result<Scenario, String> {
        let text = format!(
            "manifests = '''{manifest}'''{SCENARIO}[[service]]\nname = 'uwsgi'\nreplicas = 1\n{keys}"
        );
        Scenario::parse("web", "web.toml", &text).map_err(|error| error.to_string())
    }

    #[test]
    fn wrong_route_keys_are_rejected() {
        let manifest = WEB.replace("image: web}", "image: web}, {name: proxy, image: proxy}");
        for (keys, expected) in [
            ("routes-from = 'wep'", "`wep` is unknown"),
            ("[nodes]\nroutes-from = 'wep'", "`wep` is unknown"),
            ("routes-from = 'web'\nroutes-to = ['wep']", "`wep` is unknown"),
            ("routes-from = ['web', 'uwsgi']", "a service name"),
            ("routes-grace = '1s'", "needs `routes-from`"),
            ("routes-from = 'web'\n[nodes]\nroutes-failover = true", "needs `routes-from`"),
            ("routes-from = 'web'\nroutes-keepalive = '1s'", "a duration from \"3s\""),
            ("routes-from = 'uwsgi'", "from itself"),
            (
                "routes-from = 'web'\n[[service]]\nname = 'web'\nroutes-from = 'uwsgi'",
                "from itself",
            ),
            ("[[service]]\nname = 'proxy'\nroutes-from = 'uwsgi'", "on a sidecar"),
            ("routes-from = 'proxy'\n[[service]]\nname = 'proxy'", "it is a sidecar"),
        ] {
            let error = parse(&manifest, keys).expect_err(keys);
            assert!(error.contains(expected), "{keys}: {error}");
        }
        let meshed = crate::source("retry-storm").expect("it is built in").text;
        let meshed = meshed.replacen("cpu-limit = 1", "routes-from = 'backend'", 1);
        let error = Scenario::parse("mesh", "mesh.toml", &meshed).expect_err("it has a mesh");
        assert!(error.to_string().contains("built-in mesh"), "{error}");
    }

    #[test]
    fn sources_come_from_nodes_and_steps_too() {
        let keys = "[nodes]\nroutes-from = 'uwsgi'\n[[step]]\nact = 'day'\nat = '+1s'\nactor = 'a'\n\
                    action = 'configure'\nservice = 'uwsgi'\nset = { routes-from = 'web' }";
        let sources = parse(WEB, keys).expect("a valid file").route_sources();
        assert_eq!(Vec::from_iter(sources), ["uwsgi", "web"]);
    }
}
