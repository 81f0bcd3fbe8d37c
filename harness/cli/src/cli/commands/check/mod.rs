//! `anatomy check`: validates a scenario and its settings without running it.

pub mod args;

use crate::cli::error::CliError;
use crate::cli::request;
use crate::cli::run_cost::RunCost;
use args::CheckArgs;
use harness_report::terminal::counted;
use harness_scenario::{Scenario, escape, known_names};

/// Checks a scenario and settings, and prints what a run would simulate.
pub fn check(args: &CheckArgs) -> Result<u8, CliError> {
    let scenario = request::scenario(&args.scenario)?;
    args.json.check_summary()?;
    let request = request::request(&scenario, &args.options, None)?;
    harness_world::check_images(&scenario)
        .map_err(|why| CliError::Usage(format!("{}: {why}", args.scenario)))?;
    let (settings, commands) = (&request.settings, scenario.commands.all().count());
    let simulated = known_names::components(scenario.world)
        .filter(|name| *name != "linkerd" || scenario.has_mesh())
        .filter(|name| scenario.has_etcd() && settings.program(name).is_none());
    let versions: Vec<String> = simulated
        .map(|name| format!("{name} {}", scenario.version(settings, name)))
        .chain(
            settings
                .programs()
                .map(|(name, path)| escape::terminal(&format!("{name} is {}", path.display()))),
        )
        .chain(
            (commands > 0)
                .then(|| format!("commands that will run with your permissions: {commands}")),
        )
        .collect();
    let assumed =
        scenario.describe_assumed_versions().filter(|_| !scenario.has_real_etcd(settings));
    let assumed = assumed.map_or_default(|assumed| format!("  {assumed}\n"));
    let cost = RunCost::of(&request);
    let summary = serde_json::json!({
        "scenario": scenario.name,
        "settings": settings,
        "extent": extent(&scenario),
        "versions": versions,
        "estimated_seconds": cost.seconds,
    });
    args.json.print_summary(&summary, || {
        format!(
            "{}: valid\n  {}\n  {}\n{assumed}  a run takes {}\n",
            escape::terminal(&args.scenario),
            extent(&scenario),
            versions.join(", "),
            cost.describe(),
        )
    })?;
    Ok(0)
}

/// Describes the size of a scenario.
fn extent(scenario: &Scenario) -> String {
    let rules = scenario.steps().filter(|step| step.rule.is_some()).count();
    let (steps, objects) = (scenario.steps().count() - rules, scenario.manifests.objects.len());
    let (acts, factors) = (scenario.acts.len(), scenario.factors.len());
    let mut parts = vec![counted(acts, "act"), counted(steps, "step"), counted(factors, "factor")];
    parts.extend((rules > 0).then(|| counted(rules, "assumed rule")));
    parts.extend((objects > 0).then(|| counted(objects, "object") + " from manifests"));
    parts.join(", ")
}
