//! The actors whose luck a recipe can change: kinds of draws, groups of machines, and single machines.

use harness_scenario::lists::distinct;
use harness_scenario::recipe::{Effect, RecipeError};
use harness_scenario::{Request, suggest};
use harness_sim::LuckScope;

/// The kinds of draws that belong to no machine.
const KINDS: [(&str, LuckScope); 3] = [
    ("network", LuckScope::Network),
    ("preemption", LuckScope::Preemption),
    ("director", LuckScope::Director),
];

/// Returns the names of all machines.
pub fn machines(request: &Request) -> Vec<String> {
    super::machines(request).iter().map(|spec| spec.name().to_owned()).collect()
}

/// Returns the group of a machine: `etcd` for `etcd-2`. A machine without a number is its own group.
fn group(machine: &str) -> &str {
    let numbered = machine.rsplit_once('-').filter(|(_, number)| number.parse::<u32>().is_ok());
    numbered.map_or(machine, |(group, _)| group)
}

/// Returns the kinds of draws and the groups of machines. Together they have all luck of a run.
pub fn groups(request: &Request) -> Vec<String> {
    let machines = machines(request);
    let all = KINDS.iter().map(|(name, _)| *name).chain(machines.iter().map(|it| group(it)));
    distinct(all.map(str::to_owned))
}

/// Returns the streams of an actor; all streams without one, and none for an unknown one.
pub(crate) fn scopes(request: &Request, actor: Option<&str>) -> Vec<LuckScope> {
    let Some(actor) = actor else { return vec![LuckScope::All] };
    let kinds = KINDS.into_iter().filter(|(name, _)| *name == actor).map(|(_, scope)| scope);
    let machines = machines(request).into_iter();
    let machines = machines.filter(|machine| machine == actor || group(machine) == actor);
    kinds.chain(machines.map(LuckScope::Machine)).collect()
}

/// Checks that the recipe of a request fits its scenario, and that its actors exist.
///
/// # Errors
/// The first change that does not, with the allowed names.
pub fn check_recipe(request: &Request) -> Result<(), RecipeError> {
    for change in request.settings.recipe(&request.scenario)? {
        if let Effect::Luck { actor: Some(actor), .. } = &change.effect
            && scopes(request, Some(actor)).is_empty()
        {
            let mut names = groups(request);
            names.extend(machines(request).into_iter().filter(|name| group(name) != name));
            return Err(RecipeError {
                given: change.text(&request.scenario),
                message: format!("`{}` has no machine or kind `{actor}`", request.scenario.name),
                help: suggest::allowed(actor, names.iter().map(String::as_str)),
            });
        }
    }
    Ok(())
}
