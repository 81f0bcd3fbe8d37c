//! Turns the settings of `anatomy search` into the test that it searches.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anatomy::sim::command::{is_inherited, name_problem};
use anatomy::sim::{self, Builder, Chaos, Compose, Postgres, Program, Redis, Sim, Stack, Suite};

use super::args::Settings;
use super::values::{Pair, Publication, ServerSetting};
use super::wording::CommandLine;

const COMPOSE_FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];
/// These name this shell or this machine's temporary files.
const OWN_VARIABLES: [&str; 7] =
    ["_", "HOSTNAME", "OLDPWD", "PWD", "SHLVL", "TMPDIR", "XDG_RUNTIME_DIR"];
const BUSY_LIMIT: std::time::Duration = std::time::Duration::from_mins(1);
/// The stack has limits of its own for each start.
const TIME_LIMIT: std::time::Duration = std::time::Duration::from_hours(24);
/// The host of `--alone`.
const ALONE: &str = "command";
const ALONE_TIMEOUT: std::time::Duration = std::time::Duration::from_mins(5);
const CLIENTS_MAX: usize = 64;

/// A checked stack with its suite.
pub struct Plan<'a> {
    settings: &'a Settings,
    compose: Option<Compose>,
    /// In the order of their starts.
    programs: Vec<(String, Program)>,
    site: Site,
    pub builder: Builder,
}

/// The directory and the variables of this machine's commands.
#[derive(Clone)]
struct Site {
    directory: PathBuf,
    inherited: BTreeMap<OsString, OsString>,
    /// Those of `--env`, which a command in an image gets too.
    given: Vec<Pair>,
}

impl Site {
    fn program(&self, words: &[String]) -> Program {
        let program = Program::new(&words[0]).args(&words[1..]).current_dir(&self.directory);
        self.add_given(
            self.inherited.iter().fold(program, |program, (name, value)| program.env(name, value)),
        )
    }

    fn add_given(&self, program: Program) -> Program {
        self.given.iter().fold(program, |program, Pair { name, value }| program.env(name, value))
    }

    fn set(
        &mut self,
        variables: impl IntoIterator<Item = (impl Into<OsString>, impl Into<OsString>)>,
    ) {
        self.inherited
            .extend(variables.into_iter().map(|(name, value)| (name.into(), value.into())));
    }
}

impl<'a> Plan<'a> {
    /// It unpacks the images, so that each mistake is found before the search.
    pub fn new(settings: &'a Settings) -> Result<Self, String> {
        let directory =
            std::env::current_dir().map_err(|error| format!("the current directory: {error}"))?;
        let is_wanted = |name: &str| {
            is_inherited(name) && !name.starts_with("ANATOMY_") && !OWN_VARIABLES.contains(&name)
        };
        let inherited =
            std::env::vars_os().filter(|(name, _)| is_wanted(&name.to_string_lossy())).collect();
        let mut site = Site { directory, inherited, given: settings.env.clone() };
        if let Some(key) = settings.needless_key() {
            return Err(format!(
                "--alone runs one command without a stack, so it cannot have `{key}`"
            ));
        }
        let mut programs = servers(settings, &mut site)?;
        for Pair { name, value: line } in &settings.program {
            let program = site.program(&shell(line)).named(name);
            let texts = settings.ready.iter().filter(|it| it.name == *name);
            programs.push((
                name.clone(),
                texts.fold(program, |program, it| program.ready_line(&it.value)),
            ));
        }
        let has_program = |name: &str| settings.program.iter().any(|it| it.name == name);
        if let Some(Pair { name, .. }) = settings.ready.iter().find(|it| !has_program(&it.name)) {
            return Err(format!("--ready: there is no --program {name:?}"));
        }
        let compose = compose(settings, programs.is_empty() && !settings.alone)?;
        if settings.command.iter().all(|word| word.trim().is_empty()) {
            return Err(
                "name the suite after `--`, as in `anatomy search -- pytest tests/e2e`".to_owned()
            );
        }
        let mut hosts = compose.as_ref().map(Compose::hosts).transpose()?.unwrap_or_default();
        hosts.extend(programs.iter().map(|(name, _)| name.clone()));
        check_names(settings, &hosts)?;
        let builder = builder(settings, hosts.len())?;
        Ok(Plan { settings, compose, programs, site, builder })
    }

    pub async fn run(&self, sim: Sim, kinds: &[Chaos]) -> sim::Result {
        let settings = self.settings;
        if settings.alone {
            return self.run_alone(sim).await;
        }
        let mut stack = match &self.compose {
            Some(compose) => sim.compose(compose.clone()).await?,
            None => Stack::new(),
        };
        for (name, program) in &self.programs {
            stack.add(name, program).await?;
        }
        for Publication { port, host, target } in &settings.publish {
            stack.publish(port.get(), &format!("{host}:{target}"));
        }
        for host in stack.services() {
            if settings.allow_worker_crashes.iter().any(|name| is_host_of(&host, name)) {
                sim.allow_worker_crashes(&host);
            }
        }
        settings.spare.iter().try_for_each(|name| stack.spare(name))?;
        let command = |service: Option<&String>, words: &[String]| match service {
            Some(service) => {
                stack.command(service, words).map(|program| self.site.add_given(program))
            }
            None => Ok(self.site.program(words)),
        };
        let mut suite = Suite::new(command(settings.within.as_ref(), &settings.command)?);
        for line in &settings.check {
            let service = settings.check_in.as_ref().or(settings.within.as_ref());
            suite = suite.check(command(service, &shell(line))?.named("the check"));
        }
        suite = settings.repeat.iter().fold(suite, |suite, pattern| suite.repeat(pattern));
        suite =
            settings.never_repeat.iter().fold(suite, |suite, pattern| suite.never_repeat(pattern));
        suite =
            settings.recovery_time.iter().fold(suite, |suite, time| suite.recovery_time(time.0));
        suite = settings.timeout.iter().fold(suite, |suite, time| suite.timeout(time.0));
        suite = settings.only_at.iter().fold(suite, |suite, pattern| suite.only_at(pattern));
        suite = suite.clients(settings.clients.unwrap_or(1));
        stack.check(if settings.plain { suite.plain() } else { suite }, kinds).await
    }

    async fn run_alone(&self, sim: Sim) -> sim::Result {
        let program = self.site.program(&self.settings.command);
        // A test can expect a panic or an exception.
        sim.allow_worker_crashes(ALONE);
        let command = sim.client(ALONE, async move |env| Ok(program.run(&env).await));
        sim.chaos(ALONE, &[Chaos::Stall]);
        let limit = self.settings.timeout.map_or(ALONE_TIMEOUT, |time| time.0);
        let ended = tokio::time::timeout(limit, command).await;
        ended.map_err(|_| {
            format!("the command has not ended within {limit:?} of virtual time; see --timeout")
        })??
    }
}

/// Returns the servers of `--postgres` and `--redis`, and adds their variables.
fn servers(settings: &Settings, site: &mut Site) -> Result<Vec<(String, Program)>, String> {
    let (mut options, mut commands) = (settings.setting.clone(), settings.prepare.clone());
    let url_variable = |name: &str| format!("{}_URL", name.to_uppercase().replace(['-', '.'], "_"));
    let mut servers = Vec::new();
    for (index, text) in settings.postgres.iter().enumerate() {
        let (name, path) = text
            .split_once('=')
            .map_or((&**text, None), |(name, path)| (name, Some(Path::new(path))));
        let mut postgres = Postgres::new().worded(&CommandLine);
        let (mut user, mut database, mut port) =
            ["postgres", "postgres", "5432"].map(str::to_owned).into();
        for ServerSetting { setting, .. } in options.extract_if(.., |it| it.host == name) {
            let Pair { name: key, value } = setting;
            match &*key {
                "user" => user = value,
                "database" => database = value,
                "port" => port = value,
                _ => postgres = postgres.set(&key.replace('-', "_"), value),
            }
        }
        postgres = postgres.user(&user).database(&database);
        // The server has the default port while it is prepared. SQLAlchemy knows only this scheme.
        let private = postgres.url_with("postgresql", "127.0.0.1");
        postgres = postgres.set("port", &port);
        let public = postgres.url_with("postgresql", name);
        let variables = |url: &String, host, port| {
            let usual = [
                ("DATABASE_URL", &**url),
                ("PGHOST", host),
                ("PGPORT", port),
                ("PGUSER", &*user),
                ("PGDATABASE", &*database),
                ("PGSSLMODE", "disable"),
            ];
            let usual = usual.map(|(name, value)| (name.to_owned(), value.to_owned()));
            Vec::from_iter([(url_variable(name), url.clone())].into_iter().chain(usual))
        };
        postgres = match path {
            None => postgres,
            Some(path) if path.is_dir() => postgres.migrations(site.directory.join(path)),
            Some(path) => postgres.sql(
                harness_scenario::read_text(path)
                    .map_err(|error| format!("--postgres: {}: {error}", path.display()))?,
            ),
        };
        let mut before_start = site.clone();
        before_start.set(variables(&private, "127.0.0.1", "5432"));
        for Pair { value: line, .. } in commands.extract_if(.., |it| it.name == name) {
            postgres = postgres.prepare(before_start.program(&shell(&line)).named("--prepare"));
        }
        site.set(variables(&public, name, &port).into_iter().take(if index == 0 {
            usize::MAX
        } else {
            1
        }));
        servers.push((name.to_owned(), postgres.into()));
    }
    for (index, name) in settings.redis.iter().enumerate() {
        // Whether the loss of Redis's data is a fault depends on the deployment, so a user has to ask for it.
        let durable = Redis::new().set("appendonly", "yes").set("appendfsync", "always");
        let redis = options
            .extract_if(.., |it| it.host == *name)
            .fold(durable, |redis, it| redis.set(&it.setting.name, it.setting.value));
        let names =
            [url_variable(name)].into_iter().chain((index == 0).then(|| "REDIS_URL".to_owned()));
        site.set(names.map(|variable| (variable, redis.url(name))));
        servers.push((name.clone(), redis.into()));
    }
    match (options.first(), commands.first()) {
        (Some(ServerSetting { host: name, .. }), _) => {
            Err(format!("--setting: there is no --postgres or --redis {name:?}"))
        }
        (_, Some(Pair { name, .. })) => Err(format!("--prepare: there is no --postgres {name:?}")),
        _ => Ok(servers),
    }
}

fn compose(settings: &Settings, is_needed: bool) -> Result<Option<Compose>, String> {
    let path = match &settings.compose {
        Some(path) => path.clone(),
        None if is_needed && COMPOSE_FILES.iter().any(|name| Path::new(name).exists()) => {
            ".".into()
        }
        None if is_needed => {
            return Err("there is no stack: this directory has no compose.yaml. Pass --compose FILE, or name the \
                        services with --program, --postgres and --redis"
                .to_owned());
        }
        None if settings.service.is_empty() => return Ok(None),
        None => return Err("--service needs --compose".to_owned()),
    };
    if let Some(images) = settings.images.as_ref().filter(|it| !it.is_dir()) {
        return Err(format!("--images: {} is not a directory", images.display()));
    }
    let compose = settings.images.iter().fold(Compose::new(path), Compose::images);
    Ok(Some(settings.service.iter().fold(compose, |compose, name| compose.service(name))))
}

fn builder(settings: &Settings, hosts: usize) -> Result<Builder, String> {
    let clients = settings.clients.unwrap_or(1);
    if !(1..=CLIENTS_MAX).contains(&clients) {
        return Err(format!("--clients {clients}: expected 1 to {CLIENTS_MAX}"));
    }
    // The suite also needs hosts for its second pass and its checks.
    let mut builder =
        sim::sim().max_hosts(hosts + clients + 2).time_limit(TIME_LIMIT).allow_unknown_names();
    if let Some(date) = &settings.date {
        jiff::civil::Date::strptime("%F", date.trim())
            .ok()
            .filter(|date| (1970..=2200).contains(&date.year()))
            .ok_or(format!("--date {date}: expected YYYY-MM-DD between 1970 and 2200"))?;
        builder = builder.start_date(date);
    }
    Ok(builder.cpu_limit(settings.busy_limit.map_or(BUSY_LIMIT, |time| time.0)))
}

fn check_names(settings: &Settings, hosts: &[String]) -> Result<(), String> {
    for (index, name) in hosts.iter().enumerate() {
        name_problem(name).map_or(Ok(()), Err)?;
        let is_reserved = ["test", "localhost", "suite-again", "suite-check"].contains(&&**name)
            || is_host_of(name, "suite");
        if is_reserved || hosts[..index].contains(name) {
            return Err(format!(
                "the name {name:?} is {}; give the service another one",
                if is_reserved { "reserved" } else { "used twice" }
            ));
        }
    }
    let Settings { within, check_in, spare, allow_worker_crashes, .. } = settings;
    let named =
        within.iter().chain(check_in).chain(spare).chain(allow_worker_crashes).map(String::as_str);
    let mut named = named.chain(settings.publish.iter().map(|it| it.host.as_str()));
    match named.find(|name| !hosts.iter().any(|host| is_host_of(host, name))) {
        Some(name) => {
            Err(format!("there is no service {name:?}; expected one of {}", hosts.join(", ")))
        }
        None => Ok(()),
    }
}

/// Returns whether a host is a service or one of its replicas.
fn is_host_of(host: &str, service: &str) -> bool {
    host == service
        || host.rsplit_once('-').is_some_and(|it| it.0 == service && it.1.parse::<u32>().is_ok())
}

fn shell(line: &str) -> [String; 3] {
    ["sh", "-c", line].map(str::to_owned)
}
