//! Checks names, times and levels of a file against each other.
//!
//! Each check reports the position of the wrong value, not of its table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use toml::Spanned;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::document::Document;
use super::file::{self, File};
use super::include::Sources;
use super::inventory::Inventory;
use super::texts::Attachments;
use super::values::{Named, distinct, duration, label, time_text, unique, within};
use super::{acts, client, commands, constraint, limits, manifests, number, platform, services};
use crate::error::{Error, Problem, not_among, problem};
use crate::platform::Platform;
use crate::settings::factor::Factor;
use crate::{
    Act, Action, Calendar, Cluster, EntryPoint, Journey, RareEvent, RecordedPhase, Reference,
    Scenario, Service, Settings, SystemKind, Workload, known_names, text_file,
};

/// Parses and checks the text of a file for a run with `settings`, or with the defaults.
pub(super) fn resolve_with(
    name: &str,
    file: &str,
    text: &str,
    settings: Option<&Settings>,
) -> Result<Scenario, Box<Error>> {
    let text = &text_file::normalize(text);
    let (mut sources, mut attachments) = (Sources::new(file, text), Attachments::default());
    let read = read(text, settings, &mut sources, &mut attachments);
    let scenario = read.and_then(|(written, source)| {
        let others = sources.included_texts().chain(attachments.texts());
        let programs = written.image.iter().map(manifests::identify).collect::<String>();
        let hash = xxh3_64(others.fold(text.to_owned() + &programs, |all, it| all + it).as_bytes());
        let files = written.file.iter().filter_map(|it| it.text.as_ref());
        let hash = files.fold(hash, |hash, text| xxh3_64_with_seed(text.as_bytes(), hash));
        let scenario = scenario(name, &written, source, hash)?;
        platform::check(&written, &scenario, settings.unwrap_or(&scenario.defaults()))?;
        Ok(scenario)
    });
    scenario.map_err(|problem| {
        Box::new(attachments.locate(problem).unwrap_or_else(|problem| sources.error(problem)))
    })
}

/// Parses the text of a file and adds the files that it names. Also returns one text with all of them
/// in the usual spelling.
fn read(
    text: &str,
    settings: Option<&Settings>,
    sources: &mut Sources,
    attachments: &mut Attachments,
) -> Result<(File, String), Problem> {
    let document = Document::parse(text)?;
    sources.load(&document)?;
    let mut document = sources.merge(document)?;
    let parameters = document.parameters(settings);
    let mut written = sources.read(&mut document, &parameters)?;
    attachments.load(&mut written, sources, &parameters)?;
    written.parameters = parameters.used.take();
    limits::check_lists(&written)?;
    let has_files = commands::load(&mut written, sources)? || attachments.is_needed(&written);
    if !has_files && !document.differs_from_text {
        return Ok((written, text.to_owned()));
    }
    let mut all: toml::Table = document.read()?;
    commands::inline_in(&mut all, &written);
    attachments.inline_in(&mut all, &written);
    Ok((written, toml::to_string(&all).expect("a parsed table can be written")))
}

fn scenario(name: &str, file: &File, source: String, hash: u64) -> Result<Scenario, Problem> {
    let calendar = Calendar::new(&time_text(&file.time_zero))
        .map_err(|wrong| problem(file.time_zero.span(), wrong))?;
    let (world, factors) = (world(file)?, factors(file)?);
    let platform = platform::read(file, world)?;
    let manifests = Arc::new(manifests::read(file, world, &platform)?);
    let services = services::read(file, &platform, &manifests)?;
    let cluster = cluster(&file.cluster, world, commands::is_of_machines(file))?;
    let (numbers, mut commands) = (number::numbers(file, &services)?, commands::read(file, world)?);
    let (named, inventory) =
        (Named::factors(&factors), Inventory::of(file, world, &numbers, &platform, &manifests));
    let mut inventory = inventory.with_machines(&commands, cluster.etcd_members > 0);
    super::declared::read(file, &named, &mut commands, &mut inventory)?;
    let acts = acts::resolve(file, &calendar, &named, &services, &inventory)?;
    check_factors(file, world, &acts)?;
    #[cfg(feature = "defects")]
    let factors = [
        factors,
        (world == SystemKind::Standalone)
            .then(crate::defect_factor::defect_factor)
            .into_iter()
            .collect(),
    ]
    .concat();
    let accepted = file.accept.iter().map(|written| super::acceptances::read(written, &manifests));
    let scenario = Scenario {
        accepted: accepted.collect::<Result<_, _>>()?,
        pair_budget: file.pair_budget,
        name: name.to_owned(),
        found_by: name.to_owned(),
        title: file.title.clone(),
        summary: file.summary.trim().to_owned(),
        calendar,
        seed: file.seed,
        world,
        cluster,
        versions: versions(file)?,
        workload: workload(file, &services, &platform, world)?,
        constraints: constraint::constraints(&file.constraint, &Named::factors(&factors))?,
        numbers,
        clients: client::clients(&file.client)?,
        commands,
        services,
        platform,
        manifests,
        parameters: file.parameters.clone(),
        acts,
        factors,
        causes: super::causes::causes(&file.cause, &file.factor)?,
        phases: phases(file, &calendar)?,
        references: references(file, &calendar)?,
        rare_event: file
            .rare_event
            .as_ref()
            .map(|written| rare_event(written, file))
            .transpose()?,
        source,
        hash,
    };
    limits::check_totals(file, &scenario)?;
    services::check(file, &scenario)?;
    super::route_streams::check(file, &scenario)?;
    super::certificates::check(file, &scenario)?;
    super::object_names::check(file, &scenario)?;
    Ok(scenario)
}

fn world(file: &File) -> Result<SystemKind, Problem> {
    let world = match file.world.as_ref().map(|world| (world.get_ref().as_str(), world.span())) {
        None | Some(("bank" | "kubernetes", _)) => SystemKind::Kubernetes,
        Some(("etcd" | "machines", _)) => SystemKind::Standalone,
        Some((other, span)) => {
            return Err(not_among(span, "the world", other, WORLDS));
        }
    };
    let unexpected = match world {
        SystemKind::Kubernetes => file.client.first().map(|client| ("client", client.kind.span())),
        SystemKind::Standalone => {
            let cluster = &file.cluster;
            let namespace = cluster.namespace.as_ref().map(|n| ("namespace", n.span()));
            let apiservers = cluster.apiservers.as_ref().map(|n| ("apiservers", n.span()));
            let service = file.service.first().map(|one| ("service", one.name.span()));
            namespace.or(apiservers).or(service)
        }
    };
    match unexpected {
        None => Ok(world),
        Some((key, span)) => {
            Err(problem(span, format!("`{key}` is not allowed in this kind of scenario")))
        }
    }
}

fn cluster(
    file: &file::Cluster,
    world: SystemKind,
    is_of_machines: bool,
) -> Result<Cluster, Problem> {
    distinct("the zone", file.zones.get_ref().iter())?;
    if file.zones.get_ref().is_empty() {
        return Err(problem(file.zones.span(), "`zones` needs at least one zone"));
    }
    let zones = file.zones.get_ref().iter().map(|zone| zone.get_ref().clone()).collect();
    let missing = |key: &str| problem(file.zones.span(), format!("missing field `{key}`"));
    let etcd_members = match (is_of_machines, &file.etcd_members) {
        (false, Some(members)) => within(members, "etcd-members", 1..=9)?,
        (false, None) => return Err(missing("etcd-members")),
        (true, Some(members)) if *members.get_ref() > 0 => {
            let message = "to run etcd members alongside the machines, set world = \"etcd\"";
            return Err(problem(members.span(), message));
        }
        (true, _) => 0,
    };
    let (namespace, apiservers) = match (world, &file.namespace, &file.apiservers) {
        (SystemKind::Standalone, _, _) => (String::new(), 0),
        (SystemKind::Kubernetes, Some(namespace), Some(apiservers)) => {
            label(namespace)?;
            (namespace.get_ref().clone(), within(apiservers, "apiservers", 1..=9)?)
        }
        (SystemKind::Kubernetes, None, _) => return Err(missing("namespace")),
        (SystemKind::Kubernetes, _, None) => return Err(missing("apiservers")),
    };
    Ok(Cluster { zones, namespace, etcd_members, apiservers })
}

fn versions(file: &File) -> Result<BTreeMap<String, String>, Problem> {
    let mut versions = BTreeMap::new();
    for (component, version) in &file.versions {
        let known = known_names::COMPONENTS.iter().find(|(name, _)| name == component.get_ref());
        let Some((_, levels)) = known else {
            let names = known_names::COMPONENTS.iter().map(|(name, _)| *name);
            return Err(not_among(component.span(), "the component", component.get_ref(), names));
        };
        if !levels.contains(&version.get_ref().as_str()) {
            let what = format!("the {} version", component.get_ref());
            return Err(not_among(version.span(), &what, version.get_ref(), levels.to_vec()));
        }
        if file.factor.iter().any(|factor| factor.name.get_ref() == component.get_ref()) {
            let message = format!("a factor already sets the {} version", component.get_ref());
            return Err(problem(component.span(), message));
        }
        versions.insert(component.get_ref().clone(), version.get_ref().clone());
    }
    Ok(versions)
}

fn workload(
    whole: &File,
    services: &[Service],
    platform: &Platform,
    world: SystemKind,
) -> Result<Workload, Problem> {
    let file = &whole.workload;
    if file.journey.is_empty() && !(whole.client.is_empty() && whole.check.is_empty()) {
        let patience = file.patience.as_ref().map_or(Ok(CLIENT_PATIENCE), patience)?;
        return Ok(Workload { patience, journeys: Vec::new() });
    }
    distinct("the journey", file.journey.iter().map(|journey| &journey.name))?;
    let Some(written) = &file.patience else {
        let message = match file.journey.is_empty() {
            true => {
                "missing [workload]: a scenario without clients or checks needs `patience` and a [[workload.journey]]"
            }
            false => "missing `patience` in [workload]: how long a user waits for a response",
        };
        return Err(problem(0..0, message));
    };
    if file.journey.is_empty() {
        let message = "missing [[workload.journey]]: the workload needs at least one journey";
        return Err(problem(written.span(), message));
    }
    let patience = patience(written)?;
    let services = Named::new("the service", services, |service| &service.name);
    let journeys: Result<_, _> =
        file.journey.iter().map(|j| journey(j, &services, platform, world)).collect();
    Ok(Workload { patience, journeys: journeys? })
}

/// The `patience` of a file that has only clients or checks.
const CLIENT_PATIENCE: std::time::Duration = std::time::Duration::from_secs(2);

fn patience(written: &toml::Spanned<String>) -> Result<std::time::Duration, Problem> {
    let patience = Some(duration(written)?).filter(|it| *it <= limits::PATIENCE_MAX);
    patience.ok_or_else(|| problem(written.span(), "`patience` can be at most an hour"))
}

pub(super) const WORLDS: [&str; 4] = ["kubernetes", "bank", "etcd", "machines"];
pub(super) const PHASES: [&str; 3] = ["partial", "total", "recovered"];
pub(super) const BANK_ENTRIES: [(&str, EntryPoint); 6] = [
    ("app", EntryPoint::App),
    ("data-centre", EntryPoint::DataCentre),
    ("health-check", EntryPoint::HealthCheck),
    ("api-list", EntryPoint::ApiList),
    ("api-scale", EntryPoint::ApiScale),
    ("api-deploy", EntryPoint::ApiDeploy),
];
pub(super) const ETCD_ENTRIES: [(&str, EntryPoint); 4] = [
    ("write", EntryPoint::Write),
    ("read", EntryPoint::Read),
    ("serializable-read", EntryPoint::SerializableRead),
    (commands::COMMAND, EntryPoint::Command),
];

fn journey(
    file: &file::Journey,
    services: &Named<Service>,
    platform: &Platform,
    world: SystemKind,
) -> Result<Journey, Problem> {
    let (entries, needs, other) = match world {
        SystemKind::Kubernetes => {
            (&BANK_ENTRIES[..], &file.mesh, file.quorum.as_ref().map(|q| ("quorum", q)))
        }
        SystemKind::Standalone => {
            (&ETCD_ENTRIES[..], &file.quorum, file.mesh.as_ref().map(|m| ("mesh", m)))
        }
    };
    if let Some((key, written)) = other {
        return Err(problem(
            written.span(),
            format!("`{key}` is not allowed in this kind of scenario"),
        ));
    }
    let Some((_, entry)) = entries.iter().find(|(name, _)| name == file.entry.get_ref()) else {
        let names = entries.iter().map(|(name, _)| *name);
        return Err(not_among(file.entry.span(), "the entry", file.entry.get_ref(), names));
    };
    if let (SystemKind::Standalone, Some(latency)) = (world, &file.latency) {
        return Err(problem(latency.span(), "`latency` is not allowed in this kind of scenario"));
    }
    let rate_max = match entry {
        EntryPoint::ApiScale | EntryPoint::ApiDeploy => 1.0,
        EntryPoint::ApiList | EntryPoint::Command => 100.0,
        _ => 10_000.0,
    };
    let path = match (world, &file.path) {
        (_, None) if entry.is_api() => &[],
        (_, Some(path)) if entry.is_api() => {
            return Err(problem(path.span(), "a journey to the apiservers takes no `path`"));
        }
        (SystemKind::Kubernetes, Some(path)) => path.get_ref().as_slice(),
        (SystemKind::Kubernetes, None) => {
            return Err(problem(file.name.span(), "missing field `path`"));
        }
        (SystemKind::Standalone, None) => &[],
        (SystemKind::Standalone, Some(path)) => {
            return Err(problem(path.span(), "`path` is not allowed in this kind of scenario"));
        }
    };
    if let (SystemKind::Kubernetes, [], Some(written)) = (world, path, &file.path) {
        return Err(problem(written.span(), "`path` needs at least one service"));
    }
    for hop in path {
        services.find(hop.get_ref(), hop.span())?;
    }
    Ok(Journey {
        name: file.name.get_ref().clone(),
        doc: file.doc.clone(),
        entry: *entry,
        path: path.iter().map(|hop| hop.get_ref().clone()).collect(),
        rate: within(&file.rate, "rate", 0.001..=rate_max)?,
        objective: within(&file.objective, "objective", 0.0..=1.0)?,
        critical: file.critical,
        mesh: needs.as_ref().map_or(!entry.is_api(), |needs| *needs.get_ref()),
        latency: file.latency.as_ref().map(duration).transpose()?,
        books: path.iter().any(|hop| platform.profile(hop.get_ref()).books_as(hop.get_ref())),
    })
}

fn factors(file: &File) -> Result<Vec<Factor>, Problem> {
    distinct("the factor", file.factor.iter().map(|factor| &factor.name))?;
    let rules = file.step.iter().filter(|step| step.when.is_some());
    let of_rules: BTreeSet<_> = rules.filter_map(|rule| rule.factor.as_ref()).collect();
    let factor = |factor: &file::Factor| {
        let levels = factor.levels.get_ref();
        if levels.is_empty() {
            return Err(problem(factor.levels.span(), "`levels` needs at least one level"));
        }
        unique("the level", levels.iter())?;
        Ok(Factor {
            name: factor.name.get_ref().clone(),
            kind: factor.kind,
            levels: levels.iter().map(|level| level.get_ref().clone()).collect(),
            assumption: factor.assumption || of_rules.contains(&factor.name),
            doc: factor.doc.clone(),
        })
    };
    file.factor.iter().map(factor).collect()
}

/// Checks that every factor decides something, and that its levels exist there.
fn check_factors(file: &File, world: SystemKind, acts: &[Act]) -> Result<(), Problem> {
    let mut actions: Vec<Action> =
        acts.iter().flat_map(|act| &act.steps).map(|step| step.action.clone()).collect();
    let targets = actions.iter_mut().flat_map(Action::targets_mut);
    let selectors: BTreeSet<&str> = targets.filter_map(|target| target.factor()).collect();
    // The factors that govern steps, and whether these only restart the mesh.
    let mut governors: BTreeMap<&String, bool> = BTreeMap::new();
    for step in &file.step {
        if let Some(factor) = &step.factor {
            *governors.entry(factor.get_ref()).or_insert(true) &=
                step.action.get_ref() == "restart-mesh";
        }
    }
    for factor in &file.factor {
        let name = factor.name.get_ref();
        if file.parameters.contains(name) {
            let is_known = !super::commands::is_of_machines(file)
                && known_names::levels(name).is_some()
                && name != known_names::PRE_VOTE;
            if governors.contains_key(name) || is_known {
                let message = format!(
                    "`{name}` is used as a placeholder, so it cannot also control a step, a \
                     version or a switch"
                );
                return Err(problem(factor.name.span(), message));
            }
            continue;
        }
        if selectors.contains(name.as_str()) {
            // `Target::resolve` has checked its levels.
            continue;
        }
        let is_human = factor.kind == crate::Kind::Human;
        let allowed: &[&str] = match (governors.get(name), known_names::levels_in(world, name)) {
            // Only a restart of the mesh has a canary.
            (Some(true), _) if is_human => &["off", "reactive", "forced", "canary"],
            (Some(false), _) if is_human => &["off", "reactive", "forced"],
            (Some(_), _) => &["on", "off"],
            (None, Some(levels)) => levels,
            (None, None) => {
                let message = format!("the factor `{name}` has no effect: no step uses it");
                let names = known_names::COMPONENTS.iter().chain(known_names::switches(world));
                let names: Vec<&str> = names.map(|(name, _)| *name).collect();
                let variable = crate::commands::variable(name);
                let help = match file.machine.is_empty() {
                    true => format!("factors that need no step: {}", names.join(", ")),
                    false => format!(
                        "to pass it to a program, use {variable} in a command or a [[file]]"
                    ),
                };
                return Err(Problem { span: factor.name.span(), message, help: Some(help) });
            }
        };
        for level in factor.levels.get_ref() {
            if !allowed.contains(&level.get_ref().as_str()) {
                let what = format!("for factor {name}, the level");
                return Err(not_among(level.span(), &what, level.get_ref(), allowed.to_vec()));
            }
        }
    }
    Ok(())
}

fn rare_event(written: &file::RareEvent, file: &File) -> Result<RareEvent, Problem> {
    let acts = file.act.iter().map(|act| act.name.get_ref().as_str());
    if !acts.clone().any(|act| act == written.act.get_ref()) {
        return Err(not_among(written.act.span(), "the act", written.act.get_ref(), acts));
    }
    if written.lost_quota.get_ref().is_empty() {
        return Err(problem(written.lost_quota.span(), "`lost-quota` needs at least one resource"));
    }
    distinct("the resource", written.lost_quota.get_ref().iter().chain(&written.with_first_proxy))?;
    Ok(RareEvent {
        act: written.act.get_ref().clone(),
        with_first_proxy: written.with_first_proxy.iter().map(|it| it.get_ref().clone()).collect(),
        lost_quota: written
            .lost_quota
            .get_ref()
            .iter()
            .map(|name| name.get_ref().clone())
            .collect(),
        doc: written.doc.clone(),
    })
}

fn phases(file: &File, calendar: &Calendar) -> Result<Vec<RecordedPhase>, Problem> {
    unique("the phase", file.phase.iter().map(|phase| &phase.name))?;
    let mut phases: Vec<RecordedPhase> = Vec::new();
    for phase in &file.phase {
        let names = PHASES;
        if !names.contains(&phase.name.get_ref().as_str()) {
            return Err(not_among(phase.name.span(), "the phase", phase.name.get_ref(), names));
        }
        let starts = clock_time(&phase.starts, calendar)?;
        if phases.last().is_some_and(|before| before.starts >= starts) {
            return Err(problem(
                phase.starts.span(),
                "phases must be in time order: the previous one begins later",
            ));
        }
        let (name, source) = (phase.name.get_ref().clone(), phase.source.clone());
        phases.push(RecordedPhase { name, starts, source });
    }
    Ok(phases)
}

fn references(file: &File, calendar: &Calendar) -> Result<Vec<Reference>, Problem> {
    let mut references: Vec<Reference> = Vec::new();
    for written in &file.reference {
        let at = clock_time(&written.at, calendar)?;
        if references.last().is_some_and(|before| before.at > at) {
            return Err(problem(
                written.at.span(),
                "references must be in time order: the previous one is later",
            ));
        }
        let (text, source) = (written.text.clone(), written.source.clone());
        references.push(Reference { at, text, source, kind: written.kind.clone() });
    }
    Ok(references)
}

fn clock_time(
    written: &Spanned<String>,
    calendar: &Calendar,
) -> Result<harness_env::WallTime, Problem> {
    let moment = calendar.moment(written.get_ref(), calendar.zero());
    moment.map_err(|wrong| problem(written.span(), wrong))
}
