//! URLs as Go 1.25 parses them (`net/url`).

use std::net::Ipv6Addr;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

/// The characters that a path cannot have (`shouldEscape` with `encodePath`).
const PATH: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// The parts of a URL.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Url {
    /// For example `https`.
    pub scheme: String,
    /// The host, with its port.
    pub host: String,
    /// The path.
    pub path: String,
    /// The text after `?`.
    pub query: String,
}

/// Checks the URI of a request: an absolute URL, or an absolute path (`url.ParseRequestURI`).
///
/// # Errors
/// The text is neither.
pub fn check(text: &str) -> Result<(), String> {
    parse(text, true).map(drop).map_err(|why| format!("parse {text:?}: {why}"))
}

/// Splits a URL. That of a request has a scheme or an absolute path.
///
/// # Errors
/// The message of Go.
pub fn parse(text: &str, is_request: bool) -> Result<Url, String> {
    if text.bytes().any(|byte| byte.is_ascii_control()) {
        return Err("net/url: invalid control character in URL".to_string());
    }
    if text.is_empty() && is_request {
        return Err("empty url".to_string());
    }
    if text == "*" {
        return Ok(Url { path: text.to_string(), ..Url::default() });
    }
    let (scheme, rest) = split_scheme(text)?;
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut url =
        Url { scheme: scheme.to_ascii_lowercase(), query: query.to_string(), ..Url::default() };
    if !rest.starts_with('/') {
        return match (scheme, is_request) {
            ("", true) => Err("invalid URI for request".to_string()),
            // The rest of `mailto:a@b.c` has no parts.
            _ => Ok(url),
        };
    }
    let path = match rest.strip_prefix("//") {
        Some(rest) if !scheme.is_empty() => {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
            url.host = parse_host(host)?;
            if !user.chars().all(|c| is_plain(c) || matches!(c, '%' | '@')) {
                return Err("net/url: invalid userinfo".to_string());
            }
            unescape(user)?;
            path
        }
        _ => rest,
    };
    unescape(path)?;
    url.path = utf8_percent_encode(path, PATH).to_string();
    Ok(url)
}

/// Splits a host from its port.
pub fn split_port(host: &str) -> (&str, &str) {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, port),
        _ => (host, ""),
    }
}

/// Splits a URL after its scheme, which can be absent.
fn split_scheme(text: &str) -> Result<(&str, &str), String> {
    let is_known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
    match text.split_once(':') {
        Some(("", _)) => Err("missing protocol scheme".to_string()),
        Some((scheme, rest))
            if scheme.starts_with(|c: char| c.is_ascii_alphabetic())
                && scheme.chars().all(is_known) =>
        {
            Ok((scheme, rest))
        }
        _ => Ok(("", text)),
    }
}

/// Whether both a user and a host can have a character without an escape.
fn is_plain(c: char) -> bool {
    c.is_ascii_alphanumeric() || "-._~!$&'()*+,;=:".contains(c)
}

/// Returns a host and its port without escapes.
fn parse_host(host: &str) -> Result<String, String> {
    let Some((_, literal)) = host.rsplit_once('[') else {
        check_port(&host[host.rfind(':').unwrap_or(host.len())..])?;
        return unescape_host(host);
    };
    let (address, port) = literal.rsplit_once(']').ok_or("missing ']' in host")?;
    check_port(port)?;
    let (ip, zone) = address.split_at(address.find("%25").unwrap_or(address.len()));
    if ip.parse::<Ipv6Addr>().is_err() || zone == "%25" {
        return Err("invalid IP-literal".to_string());
    }
    check_characters(zone)?;
    Ok(format!("[{ip}{}]{port}", unescape(zone)?))
}

/// `port` is empty or begins with its colon.
fn check_port(port: &str) -> Result<(), String> {
    let is_valid = port.is_empty()
        || port
            .strip_prefix(':')
            .is_some_and(|port| port.bytes().all(|byte| byte.is_ascii_digit()));
    if is_valid { Ok(()) } else { Err(format!("invalid port {port:?} after host")) }
}

fn check_characters(host: &str) -> Result<(), String> {
    match host.chars().find(|c| c.is_ascii() && !is_plain(*c) && !"%[]<>\"".contains(*c)) {
        Some(c) => Err(format!("invalid character {:?} in host name", c.to_string())),
        None => Ok(()),
    }
}

/// Of the characters of ASCII, a host can have only the percent sign as an escape.
fn unescape_host(host: &str) -> Result<String, String> {
    check_characters(host)?;
    let decoded = unescape(host)?;
    let mut escapes = host.match_indices('%').map(|(at, _)| &host[at..at + 3]);
    match escapes.find(|escape| *escape < "%8" && *escape != "%25") {
        Some(escape) => Err(format!("invalid URL escape {escape:?}")),
        None => Ok(decoded),
    }
}

/// Decodes the escapes of a part.
///
/// # Errors
/// One is malformed.
pub fn unescape(text: &str) -> Result<String, String> {
    for (at, _) in text.match_indices('%') {
        let digits = text.as_bytes().get(at + 1..at + 3);
        if !digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)) {
            let end = text[at..].char_indices().nth(3).map_or(text.len(), |(end, _)| at + end);
            return Err(format!("invalid URL escape {:?}", &text[at..end]));
        }
    }
    Ok(percent_decode_str(text).decode_utf8_lossy().into_owned())
}
