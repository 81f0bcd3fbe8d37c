//! Hashes by which controllers name the versions of a pod template.
//!
//! The hash in the name of a ReplicaSet is computed from the text that `go-spew` writes for the Go
//! value with `%#v` (`ComputeHash` of pkg/controller/controller_utils.go), so it depends on Go's
//! types, which `data/go-types.txt` lists. A ControllerRevision hashes its JSON
//! (`HashControllerRevision` of pkg/controller/history).

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::LazyLock;

use serde_json::Value;

use crate::quantity::{self, Format};
use crate::{NAME_LETTERS, items};

struct Field {
    name: &'static str,
    ty: &'static str,
    /// The name in JSON; `None` for an embedded struct.
    json_name: Option<String>,
}

/// The structs of a pod template.
static TYPES: LazyLock<BTreeMap<&'static str, Vec<Field>>> = LazyLock::new(|| {
    let mut types: BTreeMap<&str, Vec<Field>> = BTreeMap::new();
    let mut current = "";
    for line in include_str!("../data/go-types.txt").lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.split_whitespace();
        let (Some(name), ty) = (words.next(), words.next()) else { continue };
        let Some(ty) = ty else {
            current = name;
            continue;
        };
        let json_name = match words.next() {
            Some("-") => None,
            Some(name) => Some(name.to_string()),
            None => Some(name[..1].to_lowercase() + &name[1..]),
        };
        types.entry(current).or_default().push(Field { name, ty, json_name });
    }
    types
});

/// Returns the hash of a pod template. `collisions` is `status.collisionCount` of its owner.
pub fn of_template(template: &Value, collisions: Option<i32>) -> String {
    let mut text = String::new();
    write_value(&mut text, "v1.PodTemplateSpec", template, true);
    let mut bytes = text.into_bytes();
    if let Some(collisions) = collisions {
        bytes.extend(collisions.to_le_bytes());
        bytes.extend([0; 4]);
    }
    // FNV-1a.
    encode(bytes.iter().fold(OFFSET, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(PRIME)))
}

/// Returns the hash of the `data` of a ControllerRevision. `collisions` is `status.collisionCount` of
/// its owner.
pub fn of_revision(data: &Value, collisions: i64) -> String {
    let mut text = data.to_string();
    // Go escapes what is special in HTML.
    for (character, escape) in
        [('<', "\\u003c"), ('>', "\\u003e"), ('&', "\\u0026"), ('\u{2028}', "\\u2028")]
    {
        text = text.replace(character, escape);
    }
    text = text.replace('\u{2029}', "\\u2029") + &collisions.to_string();
    // FNV-1.
    encode(text.bytes().fold(OFFSET, |hash, byte| hash.wrapping_mul(PRIME) ^ u32::from(byte)))
}

/// The constants of FNV with 32 bits.
const OFFSET: u32 = 0x811c_9dc5;
const PRIME: u32 = 0x0100_0193;

fn encode(hash: u32) -> String {
    let digits = hash.to_string();
    digits
        .bytes()
        .map(|digit| char::from(NAME_LETTERS[usize::from(digit) % NAME_LETTERS.len()]))
        .collect()
}

/// Writes a value of a Go type as `go-spew` does. Empty lists and maps are nil, as after protobuf.
fn write_value(out: &mut String, ty: &str, value: &Value, has_type: bool) {
    if has_type {
        let _ = write!(out, "({ty})");
    }
    if let Some(target) = ty.strip_prefix('*') {
        return match value {
            Value::Null => out.push_str("<nil>"),
            value => write_value(out, target, value, false),
        };
    }
    let item_type = match ty {
        "v1.ResourceList" => Some("resource.Quantity"),
        _ => ty.strip_prefix("[]").or_else(|| ty.strip_prefix("map[string]")),
    };
    if let Some(item_type) = item_type {
        write_items(out, item_type, value);
    } else if let Some(fields) = TYPES.get(ty) {
        out.push('{');
        for (at, field) in fields.iter().enumerate() {
            out.push_str(if at == 0 { "" } else { " " });
            let _ = write!(out, "{}:", field.name);
            let value = field.json_name.as_ref().map_or(value, |name| &value[name.as_str()]);
            write_value(out, field.ty, value, true);
        }
        out.push('}');
    } else {
        write_scalar(out, ty, value);
    }
}

fn write_items(out: &mut String, ty: &str, value: &Value) {
    let mut separator = match value {
        Value::Array(items) if !items.is_empty() => "[",
        Value::Object(entries) if !entries.is_empty() => "map[",
        _ => return out.push_str("<nil>"),
    };
    for item in items(value) {
        out.push_str(separator);
        write_value(out, ty, item, false);
        separator = " ";
    }
    for (key, item) in value.as_object().into_iter().flatten() {
        let _ = write!(out, "{separator}{key}:");
        write_value(out, ty, item, false);
        separator = " ";
    }
    out.push(']');
}

fn write_scalar(out: &mut String, ty: &str, value: &Value) {
    let written = match (ty, value) {
        // Templates have no times.
        ("v1.Time", _) => {
            write!(
                out,
                "{{Time:(time.Time){{wall:(uint64)0 ext:(int64)0 loc:(*time.Location)<nil>}}}}"
            )
        }
        ("resource.Quantity", value) => write_quantity(out, value.as_str().unwrap_or("0")),
        ("intstr.IntOrString", value) => {
            let (kind, text) = value.as_str().map_or((0, ""), |text| (1, text));
            let number = value.as_i64().unwrap_or(0);
            write!(out, "{{Type:(intstr.Type){kind} IntVal:(int32){number} StrVal:(string){text}}}")
        }
        (_, Value::String(text)) => write!(out, "{text}"),
        ("bool", Value::Null) => write!(out, "false"),
        ("int32" | "int64", Value::Null) => write!(out, "0"),
        (_, Value::Null) => Ok(()),
        (_, scalar) => write!(out, "{scalar}"),
    };
    written.expect("a string accepts all text");
}

/// Writes a quantity in canonical form, which Go keeps beside its value.
fn write_quantity(out: &mut String, text: &str) -> std::fmt::Result {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '-').unwrap_or(text.len());
    let (digits, suffix) = text.split_at(end);
    let value: i64 = digits.parse().unwrap_or(0);
    let (format, exponent) = quantity::scale(suffix).unwrap_or((Format::Decimal, 0));
    let (value, scale, format, is_kept) = match format {
        Format::Binary => (value << (10 * exponent), 0, "BinarySI", value & 7 != 0),
        Format::Decimal => (value, exponent, "DecimalSI", true),
        Format::Exponent => (value, exponent, "DecimalExponent", true),
    };
    let text = if is_kept { text } else { "" };
    write!(
        out,
        "{{i:(resource.int64Amount){{value:(int64){value} scale:(resource.Scale){scale}}} \
         d:(resource.infDecAmount){{Dec:(*inf.Dec)<nil>}} s:(string){text} \
         Format:(resource.Format){format}}}"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn template(app: &str, image: &str) -> Value {
        let container = json!({
            "name": "main", "image": image, "imagePullPolicy": "IfNotPresent", "resources": {},
            "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File",
        });
        json!({
            "metadata": {"labels": {"app": app}},
            "spec": {
                "containers": [container], "dnsPolicy": "ClusterFirst", "restartPolicy": "Always",
                "schedulerName": "default-scheduler", "securityContext": {},
                "terminationGracePeriodSeconds": 30,
            },
        })
    }

    #[test]
    fn hashes_equal_those_of_a_real_controller_manager() {
        for (app, image, hash) in [
            ("loom", "example/loom:1", "859d4ff5c8"),
            ("loom", "example/loom:2", "9888c7cf5"),
            ("jam", "example/loom:1", "755bd966d7"),
            ("lamp", "example/loom:1", "6d458796df"),
        ] {
            assert_eq!(of_template(&template(app, image), None), hash);
        }
        let mut template = template("press", "example/loom:1");
        template["$patch"] = "replace".into();
        let data = json!({"spec": {"template": template}});
        assert_eq!(of_revision(&data, 0), "6b7f59fc8d");
    }

    /// The expected text was written by go-spew 1.1.1.
    #[test]
    fn quantities_ports_and_maps_are_written_like_those_of_go() {
        let write = |ty, value| {
            let mut text = String::new();
            write_value(&mut text, ty, &value, true);
            text
        };
        assert_eq!(
            write("v1.ResourceList", json!({"memory": "1Ki", "cpu": "500m"})),
            "(v1.ResourceList)map[cpu:{i:(resource.int64Amount){value:(int64)500 \
             scale:(resource.Scale)-3} d:(resource.infDecAmount){Dec:(*inf.Dec)<nil>} \
             s:(string)500m Format:(resource.Format)DecimalSI} \
             memory:{i:(resource.int64Amount){value:(int64)1024 scale:(resource.Scale)0} \
             d:(resource.infDecAmount){Dec:(*inf.Dec)<nil>} s:(string)1Ki \
             Format:(resource.Format)BinarySI}]"
        );
        let port = "{Type:(intstr.Type)1 IntVal:(int32)0 StrVal:(string)25%}";
        assert_eq!(
            write("*intstr.IntOrString", json!("25%")),
            format!("(*intstr.IntOrString){port}")
        );
        assert_eq!(write("[]string", json!(["a", "b c"])), "([]string)[a b c]");
        assert_eq!(write("*bool", json!(true)), "(*bool)true");
    }
}
