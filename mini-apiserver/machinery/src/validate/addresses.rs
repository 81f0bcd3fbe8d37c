//! The formats of addresses, host names and URLs that `data/rules` can name.

use std::net::{IpAddr, Ipv4Addr};

use super::formats::{Check, label, subdomain};
use super::texts::unless;

const IP: &str = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
const CIDR: &str = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)";

pub const FORMATS: &[(&str, Check)] = &[
    ("canonical_cidr", canonical_cidr),
    ("canonical_ip", canonical_ip),
    ("cidr", cidr),
    ("domain", |text| domain(text.trim_suffix('.'), 2, "two")),
    ("endpoint_ip", endpoint_ip),
    ("external_name", |text| subdomain(text.trim_suffix('.'))),
    ("host", host),
    ("ip", |text| unless(parse_ip(text).is_some(), IP)),
    ("no_ip", |text| unless(parse_ip(text).is_none(), "must be a DNS name, not an IP address")),
    ("no_loopback", |text| {
        let why = "may not be in the loopback range (127.0.0.0/8, ::1/128)";
        unless(!parse_ip(text).is_some_and(|address| address.is_loopback()), why)
    }),
    ("search_domain", search_domain),
    ("webhook_name", |text| domain(text, 3, "three")),
    ("webhook_path", webhook_path),
    ("webhook_url", webhook_url),
];

/// Parses an address as older fields do: its numbers can have leading zeros.
pub fn parse_ip(text: &str) -> Option<IpAddr> {
    if text.contains(':') {
        return text.parse::<IpAddr>().ok().map(|address| address.to_canonical());
    }
    let numbers: Option<Vec<u8>> = text.splitn(5, '.').map(number).collect();
    Some(Ipv4Addr::from(<[u8; 4]>::try_from(numbers?).ok()?).into())
}

fn number(text: &str) -> Option<u8> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

/// A range of addresses.
#[derive(Clone, Copy)]
pub struct Cidr {
    pub address: IpAddr,
    /// The number of bits that all its addresses share.
    pub prefix: u8,
}

/// Returns the bits of an address, from the highest one on.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl Cidr {
    pub fn parse(text: &str) -> Option<Self> {
        let (address, prefix) = text.split_once('/')?;
        let max = if address.contains(':') { 128 } else { 32 };
        Some(Cidr { address: parse_ip(address)?, prefix: number(prefix).filter(|it| *it <= max)? })
    }

    pub fn contains(self, address: IpAddr) -> bool {
        address.is_ipv4() == self.address.is_ipv4()
            && (bits(address) ^ bits(self.address)).leading_zeros() >= u32::from(self.prefix)
    }
}

pub fn cidr(text: &str) -> Vec<String> {
    unless(Cidr::parse(text).is_some(), CIDR)
}

pub fn canonical_ip(text: &str) -> Vec<String> {
    match parse_ip(text).map(|address| address.to_string()) {
        Some(form) => unless(form == text, &format!("must be in canonical form ({form:?})")),
        None => unless(false, IP),
    }
}

fn canonical_cidr(text: &str) -> Vec<String> {
    let Some(Cidr { address, prefix }) = Cidr::parse(text) else { return unless(false, CIDR) };
    if bits(address).checked_shl(prefix.into()).is_some_and(|rest| rest != 0) {
        return unless(false, "must not have bits set beyond the prefix length");
    }
    let form = format!("{address}/{prefix}");
    unless(form == text, &format!("must be in canonical form ({form:?})"))
}

/// An address that names one machine beyond the local link.
fn endpoint_ip(text: &str) -> Vec<String> {
    let Some(address) = parse_ip(text) else { return unless(false, IP) };
    let (is_link_local, is_multicast) = match address {
        IpAddr::V4(address) => (address.is_link_local(), address.octets()[..3] == [224, 0, 0]),
        IpAddr::V6(address) => {
            (address.is_unicast_link_local(), address.segments()[0] & 0xff0f == 0xff02)
        }
    };
    [
        unless(!address.is_unspecified(), &format!("may not be unspecified ({text})")),
        unless(!is_link_local, "may not be in the link-local range (169.254.0.0/16, fe80::/10)"),
        unless(
            !is_multicast,
            "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)",
        ),
    ]
    .concat()
}

fn domain(text: &str, segments: usize, word: &str) -> Vec<String> {
    let why = format!("should be a domain with at least {word} segments separated by dots");
    let checks = [subdomain(text), unless(text.split('.').count() >= segments, &why)];
    // Only the names of webhooks can have labels of any length.
    let labels = text.split('.').filter(|_| segments == 2).map(label);
    checks.into_iter().chain(labels).find(|faults| !faults.is_empty()).unwrap_or_default()
}

/// The host of an Ingress, whose first label can be a star.
fn host(text: &str) -> Vec<String> {
    if !text.contains('*') {
        return subdomain(text);
    }
    let is_valid = text.strip_prefix("*.").is_some_and(|rest| subdomain(rest).is_empty());
    let why = "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS \
               subdomain, which must consist of lower case alphanumeric characters, '-' or '.' and \
               end with an alphanumeric character";
    unless(is_valid && text.len() <= 253, why)
}

/// A domain whose labels can have underscores, except at their end.
fn search_domain(text: &str) -> Vec<String> {
    if text == "." {
        return Vec::new();
    }
    let plain = |label: &str| match label.strip_prefix('_') {
        Some(rest) if rest.starts_with(['_', '-']) || rest.is_empty() => "-".to_string(),
        rest => rest.unwrap_or(label).replace('_', "-"),
    };
    let labels: Vec<String> = text.trim_suffix('.').split('.').map(plain).collect();
    subdomain(&labels.join("."))
}

fn webhook_url(text: &str) -> Vec<String> {
    let form = "; desired format: https://host[/path]";
    let (text, fragment) = text.split_once('#').unwrap_or((text, ""));
    let (text, query) = text.split_once('?').unwrap_or((text, ""));
    let (scheme, rest) = text.split_once("://").unwrap_or_default();
    let host = rest.split('/').next().unwrap_or_default();
    let port = host.rsplit([']', '@']).next().and_then(|end| end.rsplit_once(':'));
    let is_port = port.is_none_or(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let is_url = is_port
        && !host.contains(' ')
        && !text.contains(char::is_control)
        && text.split('%').skip(1).all(is_escape);
    let is_https = scheme.eq_ignore_ascii_case("https");
    [
        unless(is_url, &format!("url must be a valid URL{form}")),
        unless(is_https, &format!("'https' is the only allowed URL scheme{form}")),
        unless(!host.is_empty(), &format!("host must be specified{form}")),
        unless(!host.contains('@'), "user information is not permitted in the URL"),
        unless(fragment.is_empty(), "fragments are not permitted in the URL"),
        unless(query.is_empty(), "query parameters are not permitted in the URL"),
    ]
    .concat()
}

fn webhook_path(text: &str) -> Vec<String> {
    if matches!(text, "" | "/") {
        return Vec::new();
    }
    let Some(rest) = text.strip_prefix('/') else { return unless(false, "must start with a '/'") };
    let mut segments = rest.trim_suffix('/').split('/').enumerate();
    let wrong = segments.find_map(|(index, segment)| match segment {
        "" => Some(format!("segment[{index}] may not be empty")),
        _ => subdomain(segment).pop().map(|fault| format!("segment[{index}]: {fault}")),
    });
    wrong.into_iter().collect()
}
