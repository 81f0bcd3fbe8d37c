//! Changes the headers of forwarded requests and responses, and creates the proxy's own responses.

use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::request::Parts;
use http::{Response, StatusCode, Uri};
use http_body_util::Full;

use crate::dtab::Path;

/// The largest body that the proxy forwards, in bytes: linkerd's default `maxRequestKB` and `maxResponseKB`.
pub const BODY_BYTES_MAX: usize = 5 << 20;

/// linkerd's header for error texts.
const ERR: HeaderName = HeaderName::from_static("l5d-err");

/// Headers that apply to one connection (RFC 9110, section 7.6.1).
const HOP_BY_HOP: [HeaderName; 8] = [
    header::CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    header::PROXY_AUTHORIZATION,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

/// Returns the service of a request: the authority of its target or else its `Host`.
pub fn path_of(parts: &Parts) -> Option<Path> {
    let host = match parts.uri.authority() {
        Some(authority) => authority.as_str(),
        None => parts.headers.get(header::HOST)?.to_str().ok()?,
    };
    Path::of_host(host)
}

/// Prepares a request for its service: origin form, `Host`, no header of the client's connection.
pub fn prepare_request(parts: &mut Parts, body_length: usize) {
    if let Some(authority) = parts.uri.authority()
        && let Ok(host) = HeaderValue::from_str(authority.as_str())
    {
        parts.headers.insert(header::HOST, host);
    }
    parts.uri = parts
        .uri
        .path_and_query()
        .and_then(|path| path.as_str().parse().ok())
        .unwrap_or_else(|| Uri::from_static("/"));
    parts.version = http::Version::HTTP_11;
    let framing = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING];
    let has_body = framing.iter().any(|name| parts.headers.contains_key(name));
    strip(&mut parts.headers);
    // hyper sets the length of every body except an empty one, for which a server can respond with 411.
    parts.headers.remove(header::CONTENT_LENGTH);
    if has_body && body_length == 0 {
        parts.headers.insert(header::CONTENT_LENGTH, HeaderValue::from(0));
    }
    parts.headers.append(header::VIA, HeaderValue::from_static("1.1 linkerd"));
}

/// Prepares the response of a service for the client.
pub fn prepare_response(response: Response<Bytes>) -> Response<Full<Bytes>> {
    let (mut head, body) = response.into_parts();
    head.version = http::Version::HTTP_11;
    strip(&mut head.headers);
    head.headers.append(header::VIA, HeaderValue::from_static("1.1 linkerd"));
    Response::from_parts(head, Full::new(body))
}

/// Returns a response of the proxy itself, with `reason` as the body and in `l5d-err`.
pub fn error_response(status: StatusCode, reason: &str) -> Response<Full<Bytes>> {
    let visible = |c: char| if (' '..='~').contains(&c) { c } else { '?' };
    let line: String = reason.chars().map(visible).take(512).collect();
    let mut response = Response::new(Full::new(Bytes::from(reason.to_owned())));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(ERR, HeaderValue::from_str(&line).expect("visible ASCII"));
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    response
}

/// Returns whether a request is a call of gRPC.
pub fn is_grpc(parts: &Parts) -> bool {
    let content_type = parts.headers.get(header::CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Turns an [`error_response`] into `UNAVAILABLE`. A client of gRPC would not show the reason of a 502.
pub fn as_grpc_error(mut response: Response<Full<Bytes>>) -> Response<Full<Bytes>> {
    (*response.status_mut(), *response.body_mut()) = (StatusCode::OK, Full::default());
    let headers = response.headers_mut();
    let reason = headers[ERR].to_str().expect("visible ASCII").replace('%', "%25");
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert("grpc-status", HeaderValue::from_static("14"));
    headers.insert("grpc-message", HeaderValue::from_str(&reason).expect("visible ASCII"));
    response
}

fn strip(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(header::CONNECTION)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in named.iter().chain(&HOP_BY_HOP) {
        headers.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn parts(request: http::request::Builder) -> Parts {
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn authority_of_the_target_has_priority_over_the_host_header() {
        let request = Request::get("http://Ledger/a").header("host", "other");
        assert_eq!(path_of(&parts(request)).unwrap().to_string(), "/svc/ledger");
        let request = Request::get("/a").header("host", "ledger");
        assert_eq!(path_of(&parts(request)).unwrap().to_string(), "/svc/ledger");
        assert_eq!(path_of(&parts(Request::get("/a"))), None);
    }

    #[test]
    fn forwarded_request_has_origin_form_and_no_connection_headers() {
        let mut parts = parts(
            Request::get("http://ledger/a?b=c")
                .header("connection", "close, x-private")
                .header("x-private", "1")
                .header("x-public", "2"),
        );
        prepare_request(&mut parts, 0);
        assert_eq!(parts.uri, "/a?b=c");
        assert_eq!(parts.headers["host"], "ledger");
        assert!(!parts.headers.contains_key("connection"));
        assert!(!parts.headers.contains_key("x-private"));
        assert_eq!(parts.headers["x-public"], "2");
    }

    #[test]
    fn error_response_contains_the_reason_in_body_and_header() {
        let response = error_response(StatusCode::BAD_GATEWAY, "line one\nline tw\u{f6}");
        assert_eq!(response.status(), 502);
        assert_eq!(response.headers()["l5d-err"], "line one?line tw?");
    }
}
