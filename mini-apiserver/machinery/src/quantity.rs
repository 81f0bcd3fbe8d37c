//! Quantities of resources, such as `500m` CPUs or `1Gi` of memory.
//!
//! The canonical form follows k8s.io/apimachinery/pkg/api/resource: no fraction, and the largest
//! suffix that needs none.

use serde_json::Value;

/// The quantity 1 in billionths.
pub const ONE: i128 = 1_000_000_000;
const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
const DECIMAL: [(&str, i32); 10] = [
    ("n", -9),
    ("u", -6),
    ("m", -3),
    ("", 0),
    ("k", 3),
    ("M", 6),
    ("G", 9),
    ("T", 12),
    ("P", 15),
    ("E", 18),
];

/// The kind of a suffix.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Format {
    Binary,
    Decimal,
    Exponent,
}

/// Returns the value of a quantity in billionths, rounded up.
///
/// # Errors
/// The text is no quantity.
pub fn nanos(text: &str) -> Result<i128, String> {
    parse(text).map(|(nanos, _)| nanos)
}

/// Returns a quantity of an object in billionths; 0 if it is absent.
pub fn amount(quantity: &Value) -> i128 {
    quantity.as_str().and_then(|text| nanos(text).ok()).unwrap_or(0)
}

/// Rounds a quantity away from zero to thousandths, the precision of lists of resources.
pub(crate) fn round_to_thousandths(quantity: &mut Value) {
    let Some(text) = quantity.as_str() else { return };
    let rest = if text.contains(['n', 'u', 'e']) { amount(quantity) % 1_000_000 } else { 0 };
    if rest != 0 {
        let rounded = (amount(quantity) - rest).saturating_add(rest.signum() * 1_000_000);
        *quantity = write_like(rounded, text).into();
    }
}

/// Returns the canonical form of a quantity.
///
/// # Errors
/// The text is no quantity.
pub fn canonical(text: &str) -> Result<String, String> {
    let (nanos, format) = parse(text)?;
    Ok(write(nanos, format))
}

/// Returns a quantity of billionths with suffixes like those of `like`.
pub fn write_like(nanos: i128, like: &str) -> String {
    write(nanos, parse(like).map_or(Format::Decimal, |(_, format)| format))
}

fn parse(text: &str) -> Result<(i128, Format), String> {
    let wrong = || {
        "quantities must match the regular expression \
         '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
            .to_string()
    };
    let text = text.trim();
    let (negative, unsigned) = match text.as_bytes().first() {
        Some(b'-') => (true, &text[1..]),
        Some(b'+') => (false, &text[1..]),
        _ => (false, text),
    };
    let end = unsigned.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(unsigned.len());
    let (digits, suffix) = unsigned.split_at(end);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.contains('.') {
        return Err(wrong());
    }
    let (format, exponent) = scale(suffix).ok_or_else(wrong)?;
    let fraction = fraction.trim_end_matches('0');
    let mut value: i128 = 0;
    for digit in whole.bytes().chain(fraction.bytes()) {
        value = value.saturating_mul(10).saturating_add(i128::from(digit - b'0'));
    }
    // In billionths: value · 10^(9 + exponent - fraction), or · 1024^n for binary suffixes.
    let mut decimals = 9 - fraction.len() as i32;
    if format == Format::Binary {
        value = value.saturating_mul(1i128 << (10 * exponent));
    } else {
        decimals = decimals.saturating_add(exponent);
    }
    for _ in 0..decimals.clamp(0, 40) {
        value = value.saturating_mul(10);
    }
    for _ in decimals.clamp(-40, 0)..0 {
        value = value.saturating_add(9) / 10;
    }
    Ok((if negative { -value } else { value }, format))
}

/// Returns the format and the exponent of a suffix: of 1024 for binary ones, else of 10.
pub(crate) fn scale(suffix: &str) -> Option<(Format, i32)> {
    if let Some((_, exponent)) = DECIMAL.iter().find(|(name, _)| *name == suffix) {
        return Some((Format::Decimal, *exponent));
    }
    if let Some(exponent) = BINARY.iter().position(|name| *name == suffix) {
        return Some((Format::Binary, exponent as i32));
    }
    let exponent = suffix.strip_prefix(['e', 'E'])?.parse().ok()?;
    Some((Format::Exponent, exponent))
}

fn write(nanos: i128, format: Format) -> String {
    if nanos == 0 {
        return "0".to_string();
    }
    if format == Format::Binary && nanos.abs() >= 1024 * ONE && nanos % ONE == 0 {
        let mut value = nanos / ONE;
        let mut exponent = 0;
        while value % 1024 == 0 && exponent + 1 < BINARY.len() {
            value /= 1024;
            exponent += 1;
        }
        return format!("{value}{}", BINARY[exponent]);
    }
    let (mut value, mut at) = (nanos, 0);
    while value % 1000 == 0 && at + 1 < DECIMAL.len() {
        value /= 1000;
        at += 1;
    }
    match (format, DECIMAL[at]) {
        (Format::Exponent, (_, 0)) => value.to_string(),
        (Format::Exponent, (_, exponent)) => format!("{value}e{exponent}"),
        (_, (suffix, _)) => format!("{value}{suffix}"),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn canonical_form_has_the_largest_suffix_without_a_fraction() {
        for (text, expected) in [
            ("0.5", "500m"),
            ("1024Mi", "1Gi"),
            ("1000m", "1"),
            ("1.5Gi", "1536Mi"),
            ("100Ki", "100Ki"),
            ("0.5Ki", "512"),
            ("1500", "1500"),
            ("2000", "2k"),
            ("1e3", "1e3"),
            ("0.0000000001", "1n"),
            ("-2", "-2"),
            ("1.500000000000000000000000000000000000000000000", "1500m"),
            ("0Gi", "0"),
        ] {
            assert_eq!(canonical(text).as_deref(), Ok(expected), "{text}");
        }
        // Too large for the type, but not for a client to send.
        for text in ["1e2147483647".to_string(), format!("0.{}", "9".repeat(45))] {
            assert!(canonical(&text).is_ok(), "{text}");
        }
        for text in ["", "fast", "1.2.3", "1Zi", "e3", "."] {
            assert!(canonical(text).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn canonical_form_keeps_the_value(digits in "[0-9]{1,6}(\\.[0-9]{1,3})?", suffix in "(|m|k|M|Ki|Mi|Gi|e3)") {
            let text = digits + &suffix;
            let canonical = canonical(&text).unwrap();
            prop_assert_eq!(nanos(&canonical), nanos(&text));
        }
    }
}
