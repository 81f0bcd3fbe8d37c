//! Turns the services of a Compose file into programs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use harness_env::shell::quote;
use harness_programs::Health as ImageHealth;
use jiff::SignedDuration;

use super::Compose;
use super::file::{Condition, Content, Grant, Project, Service, Volume};
use crate::model::naming::TEST_HOST;
use crate::servers::programs::Program;
use crate::servers::programs::image::{Mount, Source};

/// A service that is ready to start.
pub(super) struct Planned {
    pub name: String,
    /// One for each replica.
    pub hosts: Vec<String>,
    pub aliases: Vec<String>,
    pub program: Program,
    pub needs: Vec<(String, Condition)>,
    pub health: Option<Health>,
    /// Its TCP ports, each with the port at which it is published, if it is.
    pub ports: Vec<(u16, Option<u16>)>,
}

pub(super) struct Health {
    pub command: Vec<String>,
    pub interval: Duration,
    pub timeout: Duration,
    pub start_period: Duration,
    pub start_interval: Duration,
    pub retries: u32,
}

impl Planned {
    /// It loads the image, so that a missing one is an error before anything starts.
    pub fn new(compose: &Compose, project: &Project, name: &str) -> Result<Self, String> {
        let service = &project.services[name];
        let mut program = program(compose, project, name)?;
        let image = program.contained().load_here()?;
        let name = name.to_lowercase();
        let hosts = match service.deploy.replicas.or(service.scale).unwrap_or(1) {
            1 if name != TEST_HOST => vec![name.clone()],
            count => (1..=count).map(|number| format!("{name}-{number}")).collect(),
        };
        let links =
            project.services.values().flat_map(|it| &it.links).filter_map(|it| it.split_once(':'));
        let linked =
            links.filter(|(target, _)| target.eq_ignore_ascii_case(&name)).map(|(_, alias)| alias);
        let aliases = service.networks.values().flatten().flat_map(|it| &it.aliases);
        let aliases =
            aliases.chain(&service.container_name).chain(&service.hostname).map(String::as_str);
        let aliases = aliases.chain(linked).chain([&*name]).map(str::to_lowercase);
        let tcp =
            service.ports.iter().filter(|it| it.protocol.as_deref().is_none_or(|it| it == "tcp"));
        // Of a range, an engine takes the first free port.
        let first = |range: &str| range.trim_suffix("/tcp").split('-').next()?.parse().ok();
        let published = tcp.map(|it| (it.target, it.published.as_deref().and_then(first)));
        Ok(Planned {
            aliases: aliases.filter(|alias| !hosts.contains(alias)).collect(),
            needs: service
                .depends_on
                .iter()
                .map(|(name, it)| (name.to_lowercase(), it.condition))
                .collect(),
            health: Health::new(service, &image.health),
            ports: published
                .chain(service.expose.iter().filter_map(|it| Some((first(it)?, None))))
                .collect(),
            name,
            hosts,
            program,
        })
    }
}

fn program(compose: &Compose, project: &Project, name: &str) -> Result<Program, String> {
    let service = &project.services[name];
    let image = service.image.clone().unwrap_or_else(|| format!("{}-{name}", project.name));
    let mut program = Program::image(image).named(name).args(service.command.iter().flatten());
    for (name, value) in &service.environment {
        // A variable without a value removes the image's variable.
        program.command.variables.insert(name.into(), value.as_ref().map(Into::into));
    }
    program.command.directory.clone_from(&service.working_dir);
    program.hostname.clone_from(&service.hostname);
    program.has_input = service.stdin_open;
    program.runs_forever = ["always", "unless-stopped"].contains(&&*service.restart);
    if let Some(signal) = &service.stop_signal {
        program.stop_signal = Some(
            harness_programs::parse_signal(signal).ok_or(format!("{signal} is not a signal"))?,
        );
    }
    let secrets =
        service.secrets.iter().map(|it| grant(it, project.secrets.get(&it.source), "/run/secrets"));
    let configs = service.configs.iter().map(|it| grant(it, project.configs.get(&it.source), "/"));
    let memory = service.tmpfs.iter().map(|it| it.split(':').next().unwrap_or_default().into());
    let contained = program.contained();
    contained.mounts = secrets.chain(configs).collect::<Result<_, _>>()?;
    contained.mounts.extend(service.volumes.iter().map(|volume| mount(project, volume)));
    contained.mounts.extend(memory.map(|path| Mount {
        path,
        source: Source::Memory,
        is_read_only: false,
    }));
    contained.images.clone_from(&compose.images);
    contained.is_named = true;
    let file = if compose.path.is_dir() { "--project-directory" } else { "--file" };
    let build = format!(
        "docker compose {file} {} build {}",
        quote(&compose.path.to_string_lossy()),
        quote(name)
    );
    contained.remedy = service.build.is_some().then_some(build);
    contained.entry_point = service
        .entrypoint
        .as_ref()
        .map(|it| it.iter().filter(|it| !it.is_empty()).map(Into::into).collect());
    contained.user.clone_from(&service.user);
    contained.is_read_only = service.read_only;
    Ok(program)
}

fn mount(project: &Project, Volume { kind, source, target, read_only, .. }: &Volume) -> Mount {
    let source = match (kind.as_str(), source) {
        ("tmpfs", _) => Source::Memory,
        ("bind", Some(path)) => {
            let all = project.services.values().flat_map(|it| &it.volumes);
            let same = Vec::from_iter(all.filter(|it| it.kind == "bind" && it.source == *source));
            let (place, is_shared) =
                (PathBuf::from(path), same.len() > 1 && same.iter().any(|it| !it.read_only));
            match place.metadata() {
                Ok(found) if found.is_file() || !is_shared => Source::Machine(place),
                // Services can exchange files there. An engine creates a directory that is missing.
                found => Source::Named(
                    format!("bind{}", path.replace('/', "_")),
                    found.ok().map(|_| place),
                ),
            }
        }
        (_, Some(name)) => Source::Named(name.clone(), None),
        (_, None) => Source::Own,
    };
    Mount { path: target.clone(), source, is_read_only: *read_only }
}

fn grant(
    Grant { source: name, target }: &Grant,
    content: Option<&Content>,
    directory: &str,
) -> Result<Mount, String> {
    let source = match content {
        Some(Content { file: Some(file), .. }) if file.exists() => Source::Machine(file.clone()),
        Some(Content { file: Some(file), .. }) => {
            return Err(format!("{} does not exist", file.display()));
        }
        Some(Content { content: Some(text), .. }) => Source::File(text.clone().into()),
        Some(Content { environment: Some(variable), .. }) => Source::File(
            std::env::var(variable)
                .map_err(|_| format!("{name} needs the variable {variable}"))?
                .into(),
        ),
        _ => return Err(format!("{name} is external; give it a `file`")),
    };
    Ok(Mount {
        path: Path::new(directory).join(target.as_deref().unwrap_or(name.as_ref())),
        source,
        is_read_only: true,
    })
}

impl Health {
    /// Each value is the service's, or else the image's, or else Docker's default.
    fn new(service: &Service, image: &ImageHealth) -> Option<Self> {
        let none = Default::default();
        let own = service.healthcheck.as_ref().unwrap_or(&none);
        let command =
            match if own.test.is_empty() { &image.test } else { &own.test }.split_first()? {
                (kind, words) if kind == "CMD" => words.to_vec(),
                (kind, words) if kind == "CMD-SHELL" => {
                    vec!["/bin/sh".into(), "-c".into(), words.join(" ")]
                }
                _ => return None,
            };
        let time = |own: Option<SignedDuration>, nanos: u64, default: u64| {
            let given = own
                .map(SignedDuration::unsigned_abs)
                .into_iter()
                .chain([Duration::from_nanos(nanos)]);
            given.into_iter().find(|it| !it.is_zero()).unwrap_or(Duration::from_secs(default))
        };
        (!own.disable).then(|| Health {
            command,
            interval: time(own.interval, image.interval, 30),
            timeout: time(own.timeout, image.timeout, 30),
            start_period: time(own.start_period, image.start_period, 0),
            start_interval: time(own.start_interval, image.start_interval, 5),
            retries: [own.retries.unwrap_or(0), image.retries]
                .into_iter()
                .find(|it| *it > 0)
                .unwrap_or(3),
        })
    }
}
