//! Tables of optional keys, and the values that they can have.
//!
//! Keys stay text, because steps change them one by one and pods receive them through the API. A
//! [`Schema`] gives them their types and defaults.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use apimachinery::custom::expression::Expression;

use crate::{format_duration, parse_duration};

/// The keys that a file sets, with the text of their values.
pub type Keys = BTreeMap<String, String>;

/// The meaning of the keys of one kind of table.
pub trait Schema: Default {
    /// All keys.
    const KEYS: &[&str];

    /// The description and the default of each key. A default can be empty.
    const DESCRIPTIONS: &[(&str, &str)] = &[];

    /// Returns the values that a key can have, or `None` if it is a list of names.
    fn allowed(_key: &str) -> Option<Allowed> {
        None
    }

    /// Returns whether the value of a key is a service name, or a list of them.
    fn names_services(key: &str) -> bool {
        Self::KEYS.contains(&key)
            && Self::allowed(key).is_none_or(|allowed| allowed.range == SERVICE_NAME)
    }

    /// Sets one key.
    ///
    /// # Errors
    /// The values that the key can have.
    fn set(&mut self, key: &str, text: &str) -> Result<(), String>;

    /// Returns the defaults with `keys` applied.
    ///
    /// # Panics
    /// If they are not those of a checked scenario.
    fn of(keys: &Keys) -> Self {
        let mut table = Self::default();
        keys.iter().for_each(|(key, text)| table.set(key, text).expect("the key was checked"));
        table
    }
}

/// Declares a struct with its [`Schema`]. Each field has its description for users, its key, its default as a file
/// would give it, and its parser. A field without a default is empty.
macro_rules! schema {
    (@default $parse:expr) => { Default::default() };
    (@default $parse:expr, $default:literal) => { ($parse)($default).expect("a valid default") };
    ($(#[$doc:meta])* $name:ident {
        $($(#[doc = $line:literal])* $key:literal $field:ident: $type:ty $(= $default:literal)?, $parse:expr;)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $($(#[doc = $line])* pub $field: $type,)*
        }

        impl Default for $name {
            fn default() -> Self {
                static DEFAULT: std::sync::LazyLock<$name> =
                    std::sync::LazyLock::new(|| $name { $($field: schema!(@default $parse $(, $default)?),)* });
                DEFAULT.clone()
            }
        }

        impl $crate::platform::Schema for $name {
            const KEYS: &[&str] = &[$($key),*];
            const DESCRIPTIONS: &[(&str, &str)] = &[$((concat!($($line),*), concat!($($default)?))),*];

            fn allowed(key: &str) -> Option<$crate::platform::keys::Allowed> {
                match key {
                    $($key => ($parse)("?").err(),)*
                    _ => None,
                }
            }

            fn set(&mut self, key: &str, text: &str) -> Result<(), String> {
                match key {
                    $($key => self.$field = ($parse)(text).map_err(|allowed| allowed.with_mistake())?,)*
                    _ => return Err("another key".to_owned()),
                }
                Ok(())
            }
        }
    };
}
pub(super) use schema;

/// The values that a key can have.
#[derive(Debug, Default, PartialEq)]
pub struct Allowed {
    /// A phrase such as `an integer from 1 to 9`, or the list of `words`.
    pub(crate) range: String,
    /// The values of an enumeration.
    pub(crate) words: Vec<String>,
    examples: Option<&'static str>,
    is_optional: bool,
    /// What is wrong with a value, if the range alone does not show it.
    mistake: Option<String>,
}

impl Allowed {
    pub(super) fn new(range: impl Into<String>) -> Self {
        Allowed { range: range.into(), ..Allowed::default() }
    }

    fn such_as(self, examples: &'static str) -> Self {
        Allowed { examples: Some(examples), ..self }
    }

    pub(super) fn with_mistake(&self) -> String {
        self.to_string() + &self.mistake.as_ref().map_or_default(|it| format!(" ({it})"))
    }
}

impl fmt::Display for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one_of = if self.words.is_empty() { "" } else { "one of " };
        let examples = self.examples.map_or_default(|it| format!(", such as {it}"));
        let none = if self.is_optional { ", or \"none\"" } else { "" };
        write!(f, "{one_of}{}{examples}{none}", self.range)
    }
}

const SERVICE_NAME: &str = "a service name";

pub(super) type Parsed<T> = Result<T, Allowed>;

pub(super) const ZERO: Duration = Duration::ZERO;
pub(super) const MILLISECOND: Duration = Duration::from_millis(1);
pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const MINUTE: Duration = Duration::from_secs(60);
pub(super) const HOUR: Duration = Duration::from_hours(1);
pub(super) const DAY: Duration = Duration::from_hours(24);

/// Reads a condition, or `none`. It cannot be [`optional`], because `false` is a condition too.
pub(super) fn condition(text: &str) -> Parsed<Option<String>> {
    if text.eq_ignore_ascii_case("none") {
        return Ok(None);
    }
    let compiled = compile_cel(text, &["it"]).map_err(|mistake| Allowed {
        is_optional: true,
        mistake: Some(mistake),
        ..Allowed::new("a CEL condition on `it`")
    });
    compiled.map(|_| Some(text.to_owned()))
}

/// Compiles an expression. The error is one line, which starts with the position.
pub(crate) fn compile_cel(text: &str, variables: &[&str]) -> Result<Expression, String> {
    Expression::compile(text, variables).map_err(|why| {
        let first = why.lines().next().unwrap_or_default();
        first.trim_start_matches("compilation failed: ERROR: <input>:").to_owned()
    })
}

pub(super) fn optional<T>(parse: impl Fn(&str) -> Parsed<T>) -> impl Fn(&str) -> Parsed<Option<T>> {
    move |text| match text {
        "none" | "off" | "false" => Ok(None),
        _ => parse(text).map(Some).map_err(|allowed| Allowed { is_optional: true, ..allowed }),
    }
}

pub(super) fn time(min: Duration, max: Duration) -> impl Fn(&str) -> Parsed<Duration> {
    move |text| {
        let time = if text == "0" { Some(ZERO) } else { parse_duration(text) };
        time.filter(|time| (min..=max).contains(time)).ok_or_else(|| {
            let min = if min.is_zero() { "0s".to_owned() } else { format_duration(min) };
            Allowed::new(format!("a duration from \"{min}\" to \"{}\"", format_duration(max)))
        })
    }
}

pub(super) fn count(min: u32, max: u32) -> impl Fn(&str) -> Parsed<u32> {
    move |text| {
        let number = text.parse().ok().filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| Allowed::new(format!("an integer from {min} to {max}")))
    }
}

pub(super) fn one_of<T: Copy>(words: &[(&str, T)]) -> impl Fn(&str) -> Parsed<T> {
    move |text| {
        let found = words.iter().find(|(word, _)| *word == text.replace([' ', '_'], "-"));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let words = Vec::from_iter(words.iter().map(|(word, _)| (*word).to_owned()));
            Allowed { range: words.join(", "), words, ..Allowed::default() }
        })
    }
}

pub(super) fn switch(text: &str) -> Parsed<bool> {
    match text {
        "true" | "on" | "yes" => Ok(true),
        "false" | "off" | "no" => Ok(false),
        _ => Err(Allowed::new("true or false")),
    }
}

pub(super) fn name(text: &str) -> Parsed<String> {
    let is_name = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    is_name.then(|| text.to_owned()).ok_or_else(|| Allowed::new(SERVICE_NAME))
}

/// Parses a list of services, as an array of TOML or with commas.
pub(crate) fn names(text: &str) -> Parsed<Vec<String>> {
    let all = text.split(['[', ']', '"', ',', ' ']).filter(|name| !name.is_empty());
    let all: Vec<String> = all.filter(|_| text != "none").map(str::to_owned).collect();
    (all.len() <= 100).then_some(all).ok_or_else(|| Allowed::new("a list of at most 100 services"))
}

/// Splits a value into its number and its unit.
fn quantity(text: &str) -> Option<(f64, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    Some((text[..end].parse().ok()?, text[end..].trim()))
}

/// Parses a percentage, and returns it as a share of 1.
pub(super) fn share(text: &str) -> Parsed<f64> {
    match quantity(text) {
        Some((percent @ ..=100.0, "%") | (percent @ 0.0, "")) => Ok(percent / 100.0),
        _ => Err(Allowed::new("a percentage from \"0%\" to \"100%\"")),
    }
}

/// Parses cores, and returns thousandths of a core.
pub(super) fn cpu(text: &str) -> Parsed<u64> {
    let millis = match quantity(text) {
        Some((cores, "" | "core" | "cores")) => (cores * 1000.0).round() as u64,
        Some((millis, "m" | "M")) => millis.round() as u64,
        _ => 0,
    };
    let allowed = || Allowed::new("cores from \"1m\" to 256").such_as("\"500m\" or 2");
    (1..=256_000).contains(&millis).then_some(millis).ok_or_else(allowed)
}

/// Parses a size of at most 4 TiB, and returns bytes. A number without a unit is ambiguous.
pub(super) fn size(text: &str) -> Parsed<u64> {
    if let Some((_, "m")) = quantity(text) {
        return Err(Allowed::new(
            "\"Mi\" or \"MB\": in Kubernetes, a small m means thousandths of a byte",
        ));
    }
    let bytes = || {
        let (number, unit) =
            quantity(text).filter(|(number, unit)| !unit.is_empty() || *number == 0.0)?;
        let unit = unit.to_lowercase();
        let prefix = unit.trim_suffix('b');
        let power = |prefixes: [&str; 5]| prefixes.iter().position(|known| *known == prefix);
        let binary = power(["", "ki", "mi", "gi", "ti"]).map(|n| 1024_u64.pow(n as u32));
        let decimal = power(["", "k", "m", "g", "t"]).map(|n| 1000_u64.pow(n as u32));
        Some((number * binary.or(decimal)? as f64) as u64).filter(|bytes| *bytes <= 4 << 40)
    };
    bytes().ok_or_else(|| {
        Allowed::new("a size with its unit up to \"4Ti\"").such_as("\"100Mi\" or \"2 GB\"")
    })
}

pub(super) fn size_within(min: u64, max: u64) -> impl Fn(&str) -> Parsed<u64> {
    move |text| {
        let allowed = || Allowed::new(format!("{} to {}", describe_size(min), describe_size(max)));
        Some(size(text)?).filter(|bytes| (min..=max).contains(bytes)).ok_or_else(allowed)
    }
}

/// Describes a number of bytes: `100 MiB`, `1.5 GiB`.
pub fn describe_size(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10).min(4);
    let amount = bytes as f64 / 1024_u64.pow(power) as f64;
    format!(
        "{} {}",
        (amount * 100.0).round() / 100.0,
        ["B", "KiB", "MiB", "GiB", "TiB"][power as usize]
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_read_as_people_type_them() {
        let sizes = ["100mi", "100 mib", "1.5gi", "2 gb", "64k", "0"].map(size);
        assert_eq!(sizes, [100 << 20, 100 << 20, 3 << 29, 2_000_000_000, 64_000, 0].map(Ok));
        assert_eq!(["500m", "0.5", "2 cores"].map(cpu), [500, 500, 2000].map(Ok));
        assert_eq!(share("10 %"), Ok(0.1));
        assert!(
            ["100", "100m", "1,5gi", "-1mi", "5ti", "mi"].iter().all(|text| size(text).is_err())
        );
        assert!(["0.1", "101%", "nan%"].iter().all(|text| share(text).is_err()));
    }

    proptest::proptest! {
        #[test]
        fn described_size_is_read_back(bytes in 0_u64..4 << 40) {
            let read = size(&describe_size(bytes).to_lowercase()).expect("a size");
            proptest::prop_assert!(read.abs_diff(bytes) <= bytes / 100);
        }
    }
}
