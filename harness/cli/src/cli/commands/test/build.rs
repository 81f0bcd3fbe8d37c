//! Builds the test of the library from the settings. Every mistake shows here, before the first run.

use std::path::{Path, PathBuf};

use anatomy::internal::Kubernetes;
use anatomy::{Executable, Image, Manifests, OperatorTest, StandIn, WallTime};

use super::settings::{Field, STANDARD_STREAM, Settings, Step};

/// The default number of schedules.
const SCHEDULES: usize = 500;
const REPLICAS_MAX: u8 = 9;
const NODES_MAX: u8 = 100;

/// Returns the test, and a warning if its program has no namespaces. `input` is the content of standard input.
pub fn build(
    settings: &Settings,
    kubernetes: &Kubernetes,
    accepted_file: &Path,
    input: &[u8],
) -> Result<(OperatorTest, Option<String>), String> {
    let read = |path: &Path| match path == Path::new(STANDARD_STREAM) {
        true => Manifests::parse("standard input", input),
        false => Manifests::read(path),
    };
    let (test, warning) = match settings.image.is_empty() {
        _ if settings.without_controllers && !settings.program.is_empty() => {
            return Err(
                "--program cannot be used with --without-controllers: it already disables the component that it \
                 replaces"
                    .to_owned(),
            );
        }
        _ if !settings.has_operator() && !settings.program.is_empty() => {
            (test_of_kubernetes(settings, kubernetes, read)?, None)
        }
        true => {
            let executable = executable(settings)?;
            let warning = executable.check()?;
            (kubernetes.beside(anatomy::executable(executable)), warning)
        }
        false => (kubernetes.beside(anatomy::deployed(images(settings)?)), None),
    };
    let mut test = test.name(settings.name()).accepted_file(accepted_file);
    test.check_accepted()?;
    let schedules = settings.schedules.or(settings.max_time.is_none().then_some(SCHEDULES));
    test = schedules.into_iter().fold(test, OperatorTest::schedules);
    test = settings.max_time.into_iter().fold(test, |test, time| test.max_time(time.0));
    test = settings.cache.iter().fold(test, OperatorTest::cache);
    if settings.keep_going {
        test = test.keep_going();
    }
    for path in &settings.install {
        test = test.install_manifests(read(path)?);
    }
    let add = |test: OperatorTest, step: &Step| match step {
        Step::Apply(path) => read(path).map(|it| test.apply(it)),
        Step::Delete(path) => read(path).map(|it| test.delete(it)),
    };
    let last_apply = settings.workload.iter().rposition(|it| matches!(it, Step::Apply(_)));
    let upgrade = settings.upgrade_after.unwrap_or(last_apply.map_or(0, |it| it + 1));
    let (earlier, later) = settings.workload.split_at_checked(upgrade).ok_or_else(|| {
        format!("--upgrade-after: the workload ends after step {}", settings.workload.len())
    })?;
    test = earlier.iter().try_fold(test, add)?;
    test = old_version(settings, read)?.into_iter().fold(test, OperatorTest::upgrade_from);
    test = with_mutations(later.iter().try_fold(test, add)?, settings)?;
    for check in &settings.check {
        let name = check.name.as_ref().unwrap_or(&check.expression);
        let added = match check.always {
            true => test.always_expression(name, &check.expression),
            false => test.check_expression(name, &check.expression),
        };
        test = added.map_err(|error| format!("the check `{name}`: {error}"))?;
    }
    for pattern in &settings.ignore {
        test = test.try_ignore(pattern).map_err(|error| format!("--ignore: {error}"))?;
    }
    for name in &settings.skip_check {
        test = test.try_skip_check(name).map_err(|error| format!("--skip-check: {error}"))?;
    }
    match (settings.replicas.unwrap_or(1), settings.nodes) {
        (replicas @ 1..=REPLICAS_MAX, nodes @ (None | Some(..=NODES_MAX))) => {
            test = nodes.into_iter().fold(test.replicas(replicas), OperatorTest::nodes)
        }
        (1..=REPLICAS_MAX, _) => {
            return Err(format!("--nodes must be between 0 and {NODES_MAX}"));
        }
        _ => return Err(format!("--replicas must be between 1 and {REPLICAS_MAX}")),
    }
    // The possible faults depend on the replicas.
    if let Some(faults) = &settings.faults {
        let chosen = test.try_faults(names(faults).iter().map(String::as_str));
        test = chosen.map_err(|error| format!("--faults: {error}"))?;
    }
    let more = test.try_with_faults(names(&settings.with_faults).iter().map(String::as_str));
    test = more.map_err(|error| format!("--with-faults: {error}"))?;
    let fewer = test.try_without_faults(names(&settings.without_faults).iter().map(String::as_str));
    test = fewer.map_err(|error| format!("--without-faults: {error}"))?;
    if let Some(account) = &settings.service_account {
        test = test.service_account(account);
    }
    if let Some(timeout) = settings.timeout {
        test = test.timeout(timeout.0);
    }
    if let Some(time) = settings.max_unavailable {
        test = test.max_unavailable(time.0);
    }
    if let Some(date) = settings.date {
        test = test.date(WallTime::from_unix(date.0.as_second()));
    }
    if let Some(seed) = settings.seed {
        test = test.seed(seed);
    }
    test.check_images()?;
    Ok((if settings.without_controllers { test.without_controllers() } else { test }, warning))
}

fn with_mutations(mut test: OperatorTest, settings: &Settings) -> Result<OperatorTest, String> {
    for Field { path, values, broken, exclude } in &settings.field {
        test = match (*exclude, values.is_empty() && broken.is_empty()) {
            (true, true) => test.exclude_field(path),
            (false, false) => test
                .field_values(path, values.iter().map(|it| it.0.clone()))
                .broken_values(path, broken.iter().map(|it| it.0.clone())),
            _ => {
                return Err(format!(
                    "the field `{path}` needs either `exclude = true`, or `values` or `broken`"
                ));
            }
        };
    }
    Ok(if settings.mutate { test.mutate() } else { test })
}

/// Returns the version from which the test upgrades.
fn old_version(
    settings: &Settings,
    read: impl Fn(&Path) -> Result<Manifests, String>,
) -> Result<Option<OperatorTest>, String> {
    let old = Settings {
        command: settings.old_command.clone(),
        directory: settings.old_directory.clone(),
        image: settings.old_image.clone(),
        stand_in: Vec::new(),
        ..settings.clone()
    };
    let kind = |it: &Settings| (it.command.is_empty(), it.image.is_empty());
    if !settings.upgrades() && settings.old_install.is_empty() && settings.upgrade_after.is_none() {
        return Ok(None);
    } else if !settings.upgrades() || kind(&old) != kind(settings) {
        return Err("an upgrade needs the old operator: use --old-image with --image, or --old-command with a \
                    command after `--`".to_owned());
    }
    let test = match old.image.is_empty() {
        true => anatomy::executable(executable(&old)?),
        false => anatomy::deployed(images(&old)?),
    };
    settings
        .old_install
        .iter()
        .try_fold(test, |test, path| read(path).map(|it| test.install_manifests(it)))
        .map(Some)
}

fn test_of_kubernetes(
    settings: &Settings,
    kubernetes: &Kubernetes,
    read: impl Fn(&Path) -> Result<Manifests, String>,
) -> Result<OperatorTest, String> {
    if settings.workload.is_empty() {
        return Err("testing Kubernetes requires a workload: add one with --apply".to_owned());
    }
    let steps = settings.workload.iter().map(|step| match step {
        Step::Apply(path) => Ok((read(path)?, false)),
        Step::Delete(path) => Ok((read(path)?, true)),
    });
    let steps = steps.collect::<Result<Vec<_>, String>>()?;
    kubernetes.test(&steps, settings.replicas.unwrap_or(1), |words| program(settings, words, &None))
}

fn names(typed: &[String]) -> Vec<String> {
    typed.iter().map(|name| name.trim().to_lowercase()).filter(|name| !name.is_empty()).collect()
}

fn executable(settings: &Settings) -> Result<Executable, String> {
    if settings.command.is_empty() {
        return Err("no operator to test: put its command after `--`, as in `anatomy test --install config/crd \
            --apply sample.yaml -- ./manager`, set `command` in anatomy.toml, or use --image"
            .to_owned());
    }
    let mut executable =
        with_stand_ins(settings, program(settings, &settings.command, &settings.directory)?)?;
    executable = settings.webhook_port.into_iter().fold(executable, Executable::webhook_port);
    Ok(if settings.without_namespaces { executable.without_namespaces() } else { executable })
}

fn images(settings: &Settings) -> Result<Vec<Image>, String> {
    let conflicts = [
        (
            !settings.command.is_empty(),
            "a command after `--`",
            "pass the operator with --image too",
        ),
        (settings.replicas.is_some(), "--replicas", "the manifests set the replica count"),
        (
            settings.service_account.is_some(),
            "--service-account",
            "each pod uses the service account in its manifest",
        ),
        (settings.webhook_port.is_some(), "--webhook-port", "the webhook Service sets the port"),
        (settings.without_namespaces, "--without-namespaces", "containers need namespaces"),
        (settings.without_controllers, "--without-controllers", "the controllers create the pods"),
        (settings.nodes == Some(0), "--nodes 0", "the pods need a node"),
    ];
    if let Some((_, option, why)) = conflicts.iter().find(|(applies, ..)| *applies) {
        return Err(format!("--image cannot be used with {option}: {why}"));
    }
    let mut images = Vec::new();
    for image in &settings.image {
        let mut command = program(settings, &image.command, &image.directory)?;
        if images.is_empty() {
            command = with_stand_ins(settings, command)?;
        }
        images.push(match &image.name {
            Some(name) => Image::named(name, command),
            None => Image::new(command),
        });
    }
    Ok(images)
}

fn with_stand_ins(settings: &Settings, mut executable: Executable) -> Result<Executable, String> {
    for it in &settings.stand_in {
        let stand_in =
            StandIn::new(&it.name, it.port, program(settings, &it.command, &it.directory)?);
        executable = executable.stand_in(it.state.iter().fold(stand_in, StandIn::state));
    }
    Ok(executable)
}

fn program(
    settings: &Settings,
    words: &[String],
    directory: &Option<PathBuf>,
) -> Result<Executable, String> {
    let mut program = directory.iter().fold(Executable::new(words), Executable::directory);
    for variable in &settings.env {
        let pair = variable.split_once('=').filter(|(name, _)| !name.is_empty());
        let (name, value) =
            pair.ok_or_else(|| format!("--env: expected NAME=VALUE, found `{variable}`"))?;
        program = program.env(name, value);
    }
    Ok(settings.busy_limit.map(|limit| limit.0).into_iter().fold(program, Executable::busy_limit))
}
