//! The formats of strings in schemas (kube-openapi `pkg/validation/strfmt`). Numbers of books and
//! credit cards are not checked.

use std::net::IpAddr;

use super::pattern::{Pattern, Patterns};
use super::url;

/// The formats that regular expressions define.
const PATTERNS: [(&str, &str); 12] = [
    ("bsonobjectid", "^[0-9a-fA-F]{24}$"),
    ("byte", "^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{4})$"),
    ("email", r#"^(?:[^<>@]*<)?[^\s<>@"(),:;\[\]\\]+@[^\s<>@"(),:;\[\]\\]+>?$"#),
    ("hexcolor", "^#?([0-9a-fA-F]{3}|[0-9a-fA-F]{6})$"),
    (
        "mac",
        "(?i)^(?:[0-9a-f]{2}(?:(?::[0-9a-f]{2}){5}|(?::[0-9a-f]{2}){7}|(?:-[0-9a-f]{2}){5}|\
         (?:-[0-9a-f]{2}){7})|[0-9a-f]{4}(?:(?:\\.[0-9a-f]{4}){2}|(?:\\.[0-9a-f]{4}){3}))$",
    ),
    ("password", ""),
    ("rgbcolor", r"^rgb\(\s*\d{1,3}\s*,\s*\d{1,3}\s*,\s*\d{1,3}\s*\)$"),
    ("ssn", r"^\d{3}[- ]?\d{2}[- ]?\d{4}$"),
    ("uuid", "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{12}$"),
    ("uuid3", "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?3[0-9a-f]{3}-?[0-9a-f]{4}-?[0-9a-f]{12}$"),
    ("uuid4", "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?4[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$"),
    ("uuid5", "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?5[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$"),
];

/// A name without dots, which can have a hyphen only as its second character, or labels that end with
/// one of letters.
const HOSTNAME: &str = r"^(?:[\d\pS\pL]-?[\d\pS\pL]*|(?:[\d\pS\pL]+(?:-+[\d\pS\pL]+)*\.)+\pL{2,})$";

/// Whether a text has a format.
type Function = fn(&str) -> bool;

/// The formats that functions define.
const FUNCTIONS: [(&str, Function); 7] = [
    ("cidr", is_cidr),
    ("date", is_date),
    ("datetime", is_date_time),
    ("duration", is_duration),
    ("ipv4", |text| text.parse::<IpAddr>().is_ok() && text.contains('.')),
    ("ipv6", |text| text.parse::<IpAddr>().is_ok() && text.contains(':')),
    ("uri", |text| url::check(text).is_ok()),
];

/// A format of strings.
#[derive(Clone, Debug)]
pub struct Format {
    /// The name, as in the schema.
    pub name: String,
    check: Check,
}

#[derive(Clone, Debug)]
enum Check {
    Function(Function),
    /// Each schema compiles its own: in a simulated run, a shared one would depend on earlier runs.
    Pattern(Pattern),
    /// An expression, and the lengths of DNS.
    Hostname(Pattern),
}

impl PartialEq for Format {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Format {
    /// Returns the format with a name; `None` if its strings are not checked.
    pub fn new(name: &str) -> Option<Self> {
        Format::read(name, &mut Patterns::default())
    }

    /// Returns a format of the schema that has these expressions.
    pub(super) fn read(name: &str, patterns: &mut Patterns) -> Option<Self> {
        let normal = name.replace('-', "");
        let function = FUNCTIONS.iter().find(|(known, _)| *known == normal);
        let mut compile = |text| patterns.compile(text).expect("an expression of this program");
        let check = match function {
            Some((_, function)) => Check::Function(*function),
            None if normal == "hostname" => Check::Hostname(compile(HOSTNAME)),
            None => Check::Pattern(compile(PATTERNS.iter().find(|(known, _)| *known == normal)?.1)),
        };
        Some(Format { name: name.to_string(), check })
    }

    /// Whether a text has the format.
    pub fn matches(&self, text: &str) -> bool {
        match &self.check {
            Check::Function(function) => function(text),
            Check::Pattern(pattern) => pattern.matches(text),
            Check::Hostname(pattern) => {
                text.len() <= 255
                    && text.split('.').all(|label| label.len() <= 63)
                    && pattern.matches(text)
            }
        }
    }
}

fn is_cidr(text: &str) -> bool {
    let Some((ip, bits)) = text.split_once('/') else { return false };
    let max = match ip.parse::<IpAddr>() {
        Ok(IpAddr::V4(_)) => 32,
        Ok(IpAddr::V6(_)) => 128,
        Err(_) => return false,
    };
    bits.parse::<u8>().is_ok_and(|bits| bits <= max)
}

fn is_date(text: &str) -> bool {
    text.len() == 10 && text.parse::<jiff::civil::Date>().is_ok()
}

fn is_date_time(text: &str) -> bool {
    let text = text.to_ascii_uppercase();
    let Some((date, time)) = text.split_once('T') else { return false };
    let has_seconds = time.len() > 8 && time.as_bytes()[2] == b':' && time.as_bytes()[5] == b':';
    is_date(date) && has_seconds && text.parse::<jiff::Timestamp>().is_ok()
}

/// Whether a text is a duration of Go (`1h30m`) or of Scala (`3 hours`).
fn is_duration(text: &str) -> bool {
    const UNITS: [&str; 18] = [
        "ns", "us", "µs", "μs", "ms", "s", "sec", "m", "min", "h", "hr", "d", "w", "wk", "nano",
        "micro", "milli", "hour",
    ];
    let is_unit = |unit: &str| {
        let unit = unit.to_lowercase();
        let long = ["nano", "micro", "milli", "sec", "min", "hour", "day", "week"];
        UNITS.contains(&unit.as_str()) || long.iter().any(|long| unit.starts_with(long))
    };
    let mut rest = text.trim().trim_start_matches(['+', '-']);
    if rest == "0" {
        return true;
    }
    let mut is_any = false;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let (number, after) = rest.split_at(end);
        let after = after.trim_start();
        let end = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
        if number.parse::<f64>().is_err() || !is_unit(&after[..end]) {
            return false;
        }
        (rest, is_any) = (after[end..].trim_start(), true);
    }
    is_any
}

#[test]
fn formats_accept_what_kubernetes_accepts() {
    for (format, yes, no) in [
        ("date-time", "2029-02-03T04:05:06Z", "soon"),
        ("date-time", "2029-02-03t04:05:06.5+01:00", "2029-02-03T04:05Z"),
        ("date", "2029-02-03", "2029-02-30"),
        ("duration", "1h30m", "1x"),
        ("duration", "3 hours", "3"),
        ("ipv4", "10.0.0.1", "::1"),
        ("ipv6", "::1", "10.0.0.1"),
        ("cidr", "10.0.0.0/8", "10.0.0.0/33"),
        ("byte", "YWI=", "%"),
        ("email", "a@b.c", "a"),
        ("hostname", "a-b.org", "a.b-c"),
        ("mac", "00:1A:2b:3c:4d:5e", "00:1a"),
        ("uri", "https://example.org/a", "a b"),
        ("uuid", "123e4567-e89b-12d3-a456-426614174000", "123"),
    ] {
        let found = Format::new(format).expect(format);
        assert!(found.matches(yes), "{format} {yes}");
        assert!(!found.matches(no), "{format} {no}");
    }
    assert!(Format::new("int64").is_none());
}
