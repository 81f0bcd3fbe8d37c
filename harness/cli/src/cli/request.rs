//! Builds a request for a run from the arguments. All checks happen before the run.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use super::args::RunOptions;
use super::error::CliError;
use harness_scenario::recipe::{Change, RecipeError};
use harness_scenario::{self as scenario, Request, Scenario, Settings};
use harness_world as world;
use object::elf::FileHeader64;
use object::read::elf::{FileHeader, SectionHeader};
use object::{NativeEndian, ReadCache};
use xxhash_rust::xxh3::xxh3_64;

/// Returns whether machines or pods of a run have real programs.
pub fn runs_real_programs(request: &Request) -> bool {
    let scenario = &request.scenario;
    scenario.has_real_programs(&request.settings) || !scenario.manifests.images.is_empty()
}

/// Completes a name to a file in the working directory, or to a built-in scenario.
fn likely_meant(name: &str) -> Option<String> {
    let file = Some(format!("{name}.toml")).filter(|it| Path::new(it).is_file());
    let mut built_in = scenario::BUILT_IN.iter().map(|(known, _)| known.to_string());
    file.or_else(|| built_in.find(|it| it.starts_with(&format!("{name}-"))))
}

/// Whether a word names a scenario, or nearly does.
pub fn is_like_a_scenario(word: &str) -> bool {
    Path::new(word).extension().is_some_and(|it| it == "toml")
        || scenario::BUILT_IN.iter().any(|(name, _)| *name == word)
        || likely_meant(word).is_some()
}

/// Finds a scenario by name or path, and warns of its keys that cannot act.
pub fn scenario(name: &str) -> Result<Arc<Scenario>, CliError> {
    let source = scenario::source(name).map_err(|error| match (error, likely_meant(name)) {
        (scenario::FindError::Unknown { name, .. }, Some(meant)) => {
            let known =
                Vec::from_iter(scenario::BUILT_IN.iter().map(|(known, _)| *known)).join(", ");
            let help =
                format!("did you mean `{meant}`? allowed: {known}, or the path of a .toml file");
            scenario::FindError::Unknown { name, help }
        }
        (error, _) => error,
    })?;
    let scenario = source.parse().map_err(scenario::FindError::from)?;
    super::members::check(&scenario)
        .map_err(|why| CliError::Usage(format!("{}: {why}", source.file)))?;
    for warning in source.warnings(&scenario) {
        super::output::print_labelled("warning", &warning);
    }
    let unused = world::unused_images(&scenario).into_iter();
    let unused =
        unused.map(|it| format!("[[image]] `{it}` has no effect: no manifest uses this image"));
    for warning in
        unused.chain(world::idle_parts(&scenario)).chain(world::network_warnings(&scenario))
    {
        let text = format!("{}: {warning}", source.file);
        super::output::print_labelled("warning", &scenario::escape::terminal(&text));
    }
    if !scenario.found_by.eq_ignore_ascii_case(name) {
        let text = format!("{name} does not exist; using the built-in `{}`", scenario.name);
        super::output::print_labelled("note", &text);
    }
    Ok(Arc::new(scenario))
}

/// Builds a request for `seed`, or for the scenario's default seed.
pub fn request(
    scenario: &Arc<Scenario>,
    options: &RunOptions,
    seed: Option<u64>,
) -> Result<Request, CliError> {
    let mut settings = scenario.defaults();
    for given in &options.set {
        settings.set(scenario, given).map_err(|error| CliError::Setting(Box::new(error)))?;
    }
    check_constraints(scenario, &settings, "--set")?;
    let wrong = |error: RecipeError| CliError::Usage(error.to_string());
    for given in &options.then {
        let change = Change::parse(scenario, given).map_err(wrong)?;
        settings = settings.then(scenario, &change).map_err(wrong)?;
    }
    // Not for a worker: an analysis may move a step to a time before its change.
    if !options.then.is_empty() {
        settings.check_recipe(scenario).map_err(wrong)?;
    }
    let until = options.until.as_ref().map(|text| {
        scenario.parse_until(text).map_err(|why| CliError::Usage(format!("--until {text}: {why}")))
    });
    let until = until.transpose()?;
    let has_set =
        options.set.iter().any(|it| !it.starts_with(harness_scenario::given_programs::PREFIX));
    let origin = if has_set { "--set" } else { scenario.found_by.as_str() };
    world::check_capacity(scenario, &settings)
        .map_err(|why| CliError::Combination { origin: origin.to_owned(), why })?;
    let seed = seed.unwrap_or(scenario.seed);
    let mut request = Request::new(Arc::clone(scenario), settings, seed);
    request.until = until;
    world::actors::check_recipe(&request).map_err(wrong)?;
    Ok(request)
}

/// Returns the settings that the options `--set` give.
pub fn settings(scenario: &Arc<Scenario>, set: &[String]) -> Result<Settings, CliError> {
    let options = RunOptions { set: set.to_vec(), ..RunOptions::default() };
    Ok(request(scenario, &options, None)?.settings)
}

/// Checks that the scenario allows `settings`. `origin` names their source in the error.
pub fn check_constraints(
    scenario: &Scenario,
    settings: &Settings,
    origin: &str,
) -> Result<(), CliError> {
    let Some(constraint) = scenario.forbidden(settings) else { return Ok(()) };
    let (name, forbidden) = (&scenario.name, constraint.describe());
    Err(CliError::Combination {
        origin: origin.to_owned(),
        why: format!("`{name}` forbids {forbidden}"),
    })
}

/// This program, even if another build has replaced its file.
pub const RUNNING_PROGRAM: &str = "/proc/self/exe";

/// Returns a hash of this program. Runs of different builds are not comparable.
pub fn program_hash() -> String {
    // Hashing the file would take longer than a small run, so this takes the linker's hash (see build.rs).
    let build_id = || {
        let file = &ReadCache::new(File::open(RUNNING_PROGRAM).ok()?);
        let header = FileHeader64::<NativeEndian>::parse(file).ok()?;
        let sections = header.sections(NativeEndian, file).ok()?;
        let (_, note) = sections.section_by_name(NativeEndian, b".note.gnu.build-id")?;
        note.data(NativeEndian, file).ok().map(xxh3_64)
    };
    build_id().map_or_else(|| "unknown".to_owned(), |hash| format!("{hash:016x}"))
}

/// Creates the error for a file that cannot be written.
pub fn unwritable(option: &str, path: &Path, error: &std::io::Error) -> CliError {
    CliError::Usage(format!("{option} {}: {error}", path.display()))
}
