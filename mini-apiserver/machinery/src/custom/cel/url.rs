//! URLs as Go parses them (`net/url`), and their functions (apiserver 1.35 `pkg/cel/library/urls.go`).

use std::collections::BTreeMap;

use cel::common::types::{CelBool, CelMap, CelMapKey, CelString, Type};
use cel::{DeclarationError, Env, ExecutionError, add_member_overload, add_overload};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::regex::strings;
use super::value::{Named, Opaque, fail};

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

#[derive(Clone, Debug, Default, PartialEq)]
struct Url {
    scheme: String,
    host: String,
    path: String,
    query: String,
}

impl Named for Url {
    const TYPE: &'static Type = &Type::new_unspecified_type("kubernetes.URL");
}

/// Checks the URI of a request: an absolute URL, or an absolute path (`url.ParseRequestURI`).
///
/// # Errors
/// The text is neither.
pub fn check(text: &str) -> Result<(), String> {
    parse(text, true).map(drop).map_err(|why| format!("parse {text:?}: {why}"))
}

fn parse(text: &str, is_request: bool) -> Result<Url, String> {
    if text.bytes().any(|byte| byte.is_ascii_control()) {
        return Err("net/url: invalid control character in URL".to_string());
    }
    if text.is_empty() && is_request {
        return Err("empty url".to_string());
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
            let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
            check_port(host)?;
            url.host = unescape(host)?;
            path
        }
        _ => rest,
    };
    unescape(path)?;
    url.path = utf8_percent_encode(path, PATH).to_string();
    Ok(url)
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

fn check_port(host: &str) -> Result<(), String> {
    let port = match host.strip_prefix('[') {
        Some(rest) => rest.rsplit_once(']').ok_or("missing ']' in host")?.1,
        None => &host[host.find(':').unwrap_or(host.len())..],
    };
    let is_valid = port.is_empty()
        || port
            .strip_prefix(':')
            .is_some_and(|port| port.bytes().all(|byte| byte.is_ascii_digit()));
    if is_valid { Ok(()) } else { Err(format!("invalid port {port:?} after host")) }
}

fn unescape(text: &str) -> Result<String, String> {
    for (at, _) in text.match_indices('%') {
        let digits = text.as_bytes().get(at + 1..at + 3);
        if !digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)) {
            let end = text[at..].char_indices().nth(3).map_or(text.len(), |(end, _)| at + end);
            return Err(format!("invalid URL escape {:?}", &text[at..end]));
        }
    }
    Ok(percent_decode_str(text).decode_utf8_lossy().into_owned())
}

/// Declares the functions.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_overload!(env, fn url: (CelString) -> Result<Opaque<Url>>)?;
    add_overload!(env, fn is_url: (CelString) -> CelBool, name = "isURL")?;
    add_member_overload!(env, fn get_scheme: (Opaque<Url>) -> CelString)?;
    add_member_overload!(env, fn get_host: (Opaque<Url>) -> CelString)?;
    add_member_overload!(env, fn get_hostname: (Opaque<Url>) -> CelString)?;
    add_member_overload!(env, fn get_port: (Opaque<Url>) -> CelString)?;
    add_member_overload!(env, fn get_escaped_path: (Opaque<Url>) -> CelString)?;
    add_member_overload!(env, fn get_query: (Opaque<Url>) -> CelMap)
}

fn url(text: &CelString<'_>) -> Result<Opaque<Url>, ExecutionError> {
    let text = text.inner();
    let without_fragment = text.split_once('#').map_or(text, |(url, _)| url);
    let url = check(text).and_then(|()| parse(without_fragment, false));
    let why = "URL parse error during conversion from string: ";
    url.map(Opaque).map_err(|error| fail(format!("{why}{error}")))
}

fn is_url(text: &CelString<'_>) -> CelBool {
    CelBool::from(check(text.inner()).is_ok())
}

fn text(text: &str) -> CelString<'static> {
    CelString::from(text.to_string())
}

fn get_scheme(url: &Opaque<Url>) -> CelString<'static> {
    text(&url.0.scheme)
}

fn get_host(url: &Opaque<Url>) -> CelString<'static> {
    text(&url.0.host)
}

/// Splits a host from its port.
fn split_port(host: &str) -> (&str, &str) {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, port),
        _ => (host, ""),
    }
}

fn get_hostname(url: &Opaque<Url>) -> CelString<'static> {
    text(split_port(&url.0.host).0.trim_start_matches('[').trim_end_matches(']'))
}

fn get_port(url: &Opaque<Url>) -> CelString<'static> {
    text(split_port(&url.0.host).1)
}

fn get_escaped_path(url: &Opaque<Url>) -> CelString<'static> {
    text(&url.0.path)
}

fn get_query(url: &Opaque<Url>) -> CelMap<'static> {
    let mut query: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for pair in url.0.query.split('&').filter(|pair| !pair.is_empty() && !pair.contains(';')) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let decode = |text: &str| unescape(&text.replace('+', " "));
        if let (Ok(key), Ok(value)) = (decode(key), decode(value)) {
            query.entry(key).or_default().push(value);
        }
    }
    let mut map = CelMap::default().into_inner();
    for (key, values) in query {
        map.insert(CelMapKey::from(key), Box::new(strings(values)));
    }
    CelMap::from(map)
}
