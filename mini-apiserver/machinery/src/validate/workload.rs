//! Checks of the kinds that create or protect pods.

use serde_json::Value;

use super::scope::{Function, Scope};
use super::{check_text, formats, metadata};
use crate::decode::At;
use crate::entries;
use crate::selector::Selector;

pub const FUNCTIONS: &[(&str, Function)] = &[
    ("annotations", |scope| metadata::annotations(scope.value, scope.at, scope.errors)),
    // The claim becomes a volume of the pods.
    ("claim_volume", |scope| {
        let at = At::Field(&At::Root, "spec.template.spec.volumes[0].name");
        check_text(scope.value.as_str().unwrap_or_default(), formats::label, &at, scope.errors);
    }),
    ("labels", |scope| metadata::labels(scope.value, scope.at, scope.errors)),
    ("matches_labels", |scope| {
        let mut selected = entries(&scope.parent["selector"]);
        let matches = selected.all(|(key, value)| scope.value["labels"].get(key) == Some(value));
        report_labels(scope, matches);
    }),
    ("matches_selector", |scope| {
        let selector = &scope.parent["selector"];
        let matches = Selector::of_labels(selector).matches_labels(&scope.value["labels"]);
        report_labels(scope, matches && !selector.is_null());
    }),
    ("share", |scope| share(scope, true)),
    ("surge", |scope| share(scope, false)),
];

/// The pods of a template have to belong to their workload.
fn report_labels(scope: &mut Scope<'_>, matches: bool) {
    if !matches {
        let why = "`selector` does not match template `labels`";
        scope.invalid(".labels", &scope.value["labels"], why);
    }
}

/// A number of pods, or a percentage.
fn share(scope: &mut Scope<'_>, is_bounded: bool) {
    let is_number =
        |text: &&str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let why = match scope.value {
        Value::String(text) => {
            match text.strip_suffix('%').filter(is_number).map(str::parse::<u32>) {
                Some(Ok(0..=100)) => return,
                Some(_) if !is_bounded => return,
                Some(_) => "must not be greater than 100%",
                None => {
                    "a valid percent string must be a numeric string followed by an ending '%' (e.g. \
                 '1%',  or '93%', regex used for validation is '[0-9]+%')"
                }
            }
        }
        number if number.as_i64().is_some_and(|number| number < 0) => {
            "must be greater than or equal to 0"
        }
        _ => return,
    };
    scope.invalid("", scope.value, why);
}
