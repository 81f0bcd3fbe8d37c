//! Builds the test of the library from the settings. Every mistake shows here, before the first run.

use std::path::{Path, PathBuf};

use anatomy::{Executable, Manifests, OperatorTest, StandIn};

use super::settings::{STANDARD_STREAM, Settings, Step};

/// The default number of schedules.
const SCHEDULES: usize = 500;
const REPLICAS_MAX: u8 = 9;
const NODES_MAX: u8 = 100;

/// Returns the test, and a warning if its program has no namespaces. `input` is the content of standard input.
pub fn build(settings: &Settings, input: &[u8]) -> Result<(OperatorTest, Option<String>), String> {
    let executable = executable(settings)?;
    let warning = executable.check()?;
    let read = |path: &Path| match path == Path::new(STANDARD_STREAM) {
        true => Manifests::parse("standard input", input),
        false => Manifests::read(path),
    };
    let mut test =
        anatomy::executable(executable).schedules(settings.schedules.unwrap_or(SCHEDULES));
    for path in &settings.install {
        test = test.install_manifests(read(path)?);
    }
    for step in &settings.workload {
        test = match step {
            Step::Apply(path) => test.apply(read(path)?),
            Step::Delete(path) => test.delete(read(path)?),
        };
    }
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
    match (settings.replicas.unwrap_or(1), settings.nodes.unwrap_or(0)) {
        (replicas @ 1..=REPLICAS_MAX, nodes @ ..=NODES_MAX) => {
            test = test.replicas(replicas).nodes(nodes)
        }
        (1..=REPLICAS_MAX, _) => {
            return Err(format!("--nodes: the number is from 0 to {NODES_MAX}"));
        }
        _ => return Err(format!("--replicas: the number is from 1 to {REPLICAS_MAX}")),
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
    if let Some(seed) = settings.seed {
        test = test.seed(seed);
    }
    Ok((if settings.without_controllers { test.without_controllers() } else { test }, warning))
}

fn names(typed: &[String]) -> Vec<String> {
    typed.iter().map(|name| name.trim().to_lowercase()).filter(|name| !name.is_empty()).collect()
}

fn executable(settings: &Settings) -> Result<Executable, String> {
    if settings.command.is_empty() {
        return Err("the command is missing: write it after `--`, as in `anatomy test --install \
                    config/crd --apply sample.yaml -- ./manager`, or as `command` in anatomy.toml"
            .to_owned());
    }
    let mut executable = program(settings, &settings.command, &settings.directory)?;
    for it in &settings.stand_in {
        let stand_in =
            StandIn::new(&it.name, it.port, program(settings, &it.command, &it.directory)?);
        executable = executable.stand_in(it.state.iter().fold(stand_in, StandIn::state));
    }
    executable = settings.webhook_port.into_iter().fold(executable, Executable::webhook_port);
    Ok(if settings.without_namespaces { executable.without_namespaces() } else { executable })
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
