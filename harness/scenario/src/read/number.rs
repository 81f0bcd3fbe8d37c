//! Checks the `[[number]]` tables of a file against the values that a run can have.

use super::file;
use super::limits::SERVICES_MAX;
use super::values::{label, unique, within};
use crate::error::{Problem, not_among, problem};
use crate::{Number, Service, Setting, known_names};

/// Returns the values of a number that the simulation supports, and whether it is a count.
fn supported(name: &str) -> (f64, f64, bool) {
    match name {
        "services" => (0.0, SERVICES_MAX as f64, true),
        "workers" => (1.0, 1000.0, true),
        "controller-qps" => (5.0, 10_000.0, false),
        "kubelet-qps" => (1.0, 10_000.0, false),
        "controller-burst" | "kubelet-burst" => (1.0, 10_000.0, true),
        "snapshot-count" => (1.0, 1e6, true),
        // grpc-go raises a shorter time to 10 s (`KeepaliveMinPingTime`).
        "etcd-keepalive-time" => (10.0, 3600.0, false),
        "etcd-keepalive-timeout" => (1.0, 3600.0, false),
        "preemption" => (0.0, 1.0, false),
        _ => (0.0, 1e6, false),
    }
}

/// Returns the numbers of a file.
pub(super) fn numbers(file: &file::File, services: &[Service]) -> Result<Vec<Number>, Problem> {
    unique("the number", file.number.iter().map(|number| &number.name))?;
    unique(
        "the name",
        file.factor
            .iter()
            .map(|it| &it.name)
            .chain(file.number.iter().map(|it| &it.name))
            .filter(|name| file.parameters.contains(name.get_ref())),
    )?;
    let is_in_braces = |written: &file::Number| file.parameters.contains(written.name.get_ref());
    file.number.iter().map(|written| number(written, is_in_braces(written), services)).collect()
}

fn number(
    file: &file::Number,
    is_in_braces: bool,
    services: &[Service],
) -> Result<Number, Problem> {
    let name = known_names::current(file.name.get_ref());
    if is_in_braces {
        label(&file.name)?;
    } else if known_names::number(name).is_none() {
        let names = known_names::NUMBERS.iter().map(|(name, ..)| *name);
        return Err(not_among(file.name.span(), "the number", name, names));
    }
    let (lowest, highest, is_count) = supported(name);
    let wrong_default = |message: String| Err(problem(file.default.span(), message));
    let default = match file.default.get_ref() {
        toml::Value::Integer(n) => Setting::Whole(*n),
        toml::Value::Float(x) if !is_count => Setting::Real(*x),
        toml::Value::Float(x) if x.fract() == 0.0 => Setting::Whole(*x as i64),
        toml::Value::Float(_) => return wrong_default(format!("`{name}` must be an integer")),
        _ => return wrong_default("expected a number".to_owned()),
    };
    if !(lowest..=highest).contains(&default.value()) {
        return wrong_default(format!("`{name}` is {default}; allowed: {lowest} to {highest}"));
    }
    let max = within(&file.max, "max", 0.0..=1e6)?;
    let min = within(&file.min, "min", 0.0..=max)?;
    if !(min..=max).contains(&default.value()) {
        return wrong_default(format!("`default` must be from {min} to {max}"));
    }
    if name == "services" && min < services.len() as f64 {
        let message =
            format!("`min` must be at least {}, the number of [[service]] tables", services.len());
        return Err(problem(file.min.span(), message));
    }
    // A file with a wider range stays valid, and `--set` refuses the values that cannot run.
    let (min, max) = (min.max(lowest), max.min(highest));
    Ok(Number { name: name.to_owned(), default, min, max, doc: file.doc.clone() })
}
