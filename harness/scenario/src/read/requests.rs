//! Checks the keys `url` and `method` of journeys.

use std::collections::BTreeMap;

use http::Uri;
use toml::Spanned;

use super::file::File;
use crate::error::{Problem, not_among, problem};
use crate::manifests::{JourneyRequest, Url};

const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];

/// Returns the requests of the journeys that have one of these keys.
pub(super) fn read(file: &File) -> Result<BTreeMap<String, JourneyRequest>, Problem> {
    let mut all = BTreeMap::new();
    for journey in &file.workload.journey {
        let Some(key) = journey.url.as_ref().or(journey.method.as_ref()) else { continue };
        if file.image.is_empty() {
            let message = "`url` and `method` need an [[image]]: only a real program reads them";
            return Err(problem(key.span(), message));
        }
        let method = |written: &Spanned<String>| {
            let known = METHODS.into_iter().find(|it| it.eq_ignore_ascii_case(written.get_ref()));
            known
                .map(str::to_owned)
                .ok_or_else(|| not_among(written.span(), "the method", written.get_ref(), METHODS))
        };
        let url = |it: &Spanned<String>| split(it.get_ref()).map_err(|why| problem(it.span(), why));
        let request = JourneyRequest {
            method: journey.method.as_ref().map(method).transpose()?,
            url: journey.url.as_ref().map(url).transpose()?,
        };
        all.insert(journey.name.get_ref().clone(), request);
    }
    Ok(all)
}

fn split(url: &str) -> Result<Url, &'static str> {
    const EXPECTED: &str = "expected a URL such as http://shop.example.com/cart";
    const PORT: &str = "expected a port from 1 to 65535";
    let rest = match url.trim().split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
        Some((scheme, _)) if scheme.eq_ignore_ascii_case("https") => {
            return Err("journeys send plain HTTP, so the URL has to begin with http://");
        }
        _ => return Err(EXPECTED),
    };
    let sent = rest.split('#').next().unwrap_or_default();
    let before_query = sent.split('?').next().unwrap_or_default();
    let authority = before_query.split('/').next().unwrap_or_default();
    // Browsers leave braces in a query as they are, and GraphQL and PromQL use them.
    if before_query.contains(['{', '}']) {
        return Err(
            "no factor or number matches the text in braces; write literal braces as %7B and %7D",
        );
    }
    if authority
        .rsplit_once(':')
        .is_some_and(|(_, port)| !port.bytes().all(|it| it.is_ascii_digit()))
        && !authority.contains(['@', '['])
    {
        return Err(PORT);
    }
    if !authority.is_ascii() || authority.contains('%') {
        return Err("a host name must be ASCII; write an international one in Punycode (xn--…)");
    }
    if authority.contains([' ', '"', '<', '>', '`']) {
        return Err(EXPECTED);
    }
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !sent.split('%').skip(1).all(is_escape) {
        return Err("`%` must be followed by two hex digits; write a literal percent sign as %25");
    }
    if !rest.chars().all(|it| it.is_ascii_graphic() && !"\"<>`".contains(it)) {
        return Err("the URL has a character that must be percent-encoded (%XX)");
    }
    let uri: Uri = format!("http://{rest}").parse().map_err(|_| EXPECTED)?;
    let host =
        uri.authority().filter(|it| !it.host().is_empty() && !it.as_str().contains(['@', '[']));
    let host = host.ok_or(EXPECTED)?;
    let port = uri.port_u16().filter(|it| *it > 0);
    if port.is_none() && host.as_str() != host.host() {
        return Err(PORT);
    }
    let query = uri.query().map_or_default(|it| format!("?{it}"));
    Ok(Url { host: host.to_string(), port, path: format!("{}{query}", uri.path()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_is_split_or_refused_with_its_cause() {
        for (url, host, port, path) in [
            ("http://a.example", "a.example", None, "/"),
            (" HTTP://a:81/b/c?d=e#f ", "a:81", Some(81), "/b/c?d=e"),
            ("http://a/100%25?q={b}#5%", "a", None, "/100%25?q={b}"),
            ("http://a?b", "a", None, "/?b"),
        ] {
            assert_eq!(split(url), Ok(Url { host: host.into(), port, path: path.into() }));
        }
        for (url, why) in [
            ("a.example/b", "such as"),
            ("http:///b", "such as"),
            ("http://me@a", "such as"),
            ("https://a", "plain HTTP"),
            ("http://a:0", "a port"),
            ("http://a:+81", "a port"),
            ("http://a:８１/", "a port"),
            ("http://a:65536", "a port"),
            ("http://a/100%", "%25"),
            ("http://a/%2g", "%25"),
            ("http://a?b=5%&c", "%25"),
            ("http://a/{typo}", "no factor"),
            ("http://{typo}:81", "no factor"),
            ("http://bücher.example/a", "Punycode"),
            ("http://b%C3%BCcher.example", "Punycode"),
            ("http://a b/", "such as"),
            ("http://a/b c", "%XX"),
            ("http://a/ü", "%XX"),
        ] {
            assert!(split(url).is_err_and(|it| it.contains(why)), "{url}");
        }
    }
}
