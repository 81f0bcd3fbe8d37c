//! Named formats of strings (apiserver 1.35 `pkg/cel/library/format.go`).

use cel::common::ast::{CallExpr, Expr, LiteralValue};
use cel::common::types::{CelOptional, CelString, Type};
use cel::parser::{Expression, Macro};
use cel::{DeclarationError, Env, add_member_overload, add_overload};

use super::super::formats::Format;
use super::regex::strings;
use super::tree::node;
use super::value::{Named, Opaque};
use crate::custom::url;
use crate::validate::formats::{self, Check};

const FORMATS: [(&str, Check); 13] = [
    ("dns1123Label", formats::label),
    ("dns1123Subdomain", formats::subdomain),
    ("dns1035Label", formats::service_name),
    ("qualifiedName", formats::qualified_name),
    ("dns1123LabelPrefix", |text| formats::label(&without_dash(text))),
    ("dns1123SubdomainPrefix", |text| formats::subdomain(&without_dash(text))),
    ("dns1035LabelPrefix", |text| formats::service_name(&without_dash(text))),
    ("labelValue", formats::label_value),
    ("uri", |text| url::check(text).err().into_iter().collect()),
    ("uuid", |text| check("uuid", text, "does not match the UUID format")),
    ("byte", |text| check("byte", text, "invalid base64")),
    ("date", |text| check("date", text, "invalid date")),
    ("datetime", |text| check("datetime", text, "invalid datetime")),
];

/// Replaces the dash at the end of a prefix (`maskTrailingDash`).
fn without_dash(text: &str) -> String {
    match text.strip_suffix('-') {
        Some(rest) if !rest.is_empty() => format!("{rest}a"),
        _ => text.to_string(),
    }
}

fn check(format: &str, text: &str, fault: &str) -> Vec<String> {
    let is_valid = Format::new(format).is_some_and(|format| format.matches(text));
    if is_valid { Vec::new() } else { vec![fault.to_string()] }
}

/// A format, by its index.
#[derive(Clone, Copy, Debug, PartialEq)]
struct NamedFormat(usize);

impl Named for NamedFormat {
    const TYPE: &'static Type = &Type::new_unspecified_type("kubernetes.NamedFormat");
}

/// Declares the functions, and `format.NAME()` for `format.named('NAME').value()`.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_overload!(env, fn named: (CelString) -> CelOptional, name = "format.named")?;
    add_member_overload!(env, fn validate: (Opaque<NamedFormat>, CelString) -> CelOptional)?;
    for (name, _) in FORMATS {
        env.add_macro(Macro::receiver(name, 0, move |_, target, _| {
            let is_format =
                |target: &Expression| matches!(&target.expr, Expr::Ident(name) if name == "format");
            let Some(target) = target.take_if(|target| is_format(target)) else { return Ok(None) };
            let name = node(Expr::Literal(LiteralValue::String(name.to_string().into())));
            let named = method(target, "named", vec![name]);
            Ok(Some(method(named, "value", Vec::new())))
        }))?;
    }
    Ok(())
}

fn method(target: Expression, name: &str, args: Vec<Expression>) -> Expression {
    let target = Some(Box::new(target));
    node(Expr::Call(CallExpr { func_name: name.to_string(), target, args }))
}

fn named(name: &CelString<'_>) -> CelOptional<'static> {
    match FORMATS.iter().position(|(known, _)| *known == name.inner()) {
        Some(index) => CelOptional::of(Box::new(Opaque(NamedFormat(index)))),
        None => CelOptional::none(),
    }
}

/// Returns what is wrong with a text; nothing if it is valid.
fn validate(format: &Opaque<NamedFormat>, text: &CelString<'_>) -> CelOptional<'static> {
    let (_, check) = FORMATS[format.0.0];
    match check(text.inner()) {
        faults if faults.is_empty() => CelOptional::none(),
        faults => CelOptional::of(Box::new(strings(faults))),
    }
}
