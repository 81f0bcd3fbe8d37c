//! Finds the HTTP responses which say that a service could not do its work.

use std::io::Read;

use base64::prelude::{BASE64_STANDARD, Engine};
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use serde_json::Value;

use super::framing::{CONTENT_MAX, Message, field};
use harness_wire::{head, without_ids};

/// The codes of gRPC from `CANCELLED` to `DATA_LOSS` that match these statuses of HTTP. `NOT_FOUND` is an answer.
const GRPC_ERRORS: [&str; 8] = ["1", "2", "4", "8", "10", "13", "14", "15"];
/// The flag of the frame in which gRPC-Web has its trailers.
const GRPC_TRAILERS: u8 = 0x80;

#[derive(Debug, PartialEq)]
pub(super) enum Reading {
    Answer,
    /// With its status and its reason, without IDs.
    Refusal(String),
    /// It has a form that can hide one.
    Unreadable,
}

pub(super) fn read(response: &Message) -> Reading {
    let (status, content) = (response.head.status, decode(response));
    let reason = match (status, &content) {
        (408 | 429 | 500.., _) => {
            Some(String::from_utf8_lossy(head(content.as_deref().unwrap_or_default())).into_owned())
        }
        (0, _) | (200..300, None) => return Reading::Unreadable,
        (200..300, Some(content)) => grpc_error(response, content).or_else(|| json_error(content)),
        _ => None,
    };
    reason.map_or(Reading::Answer, |it| Reading::Refusal(format!("{status} {}", without_ids(&it))))
}

/// Returns the content without its compression, unless that is unknown.
fn decode(Message { head, content, .. }: &Message) -> Option<Vec<u8>> {
    let mut reader: Box<dyn Read> = Box::new(&content[..]);
    for coding in head.items("content-encoding").iter().rev().filter(|_| !content.is_empty()) {
        reader = match coding.as_str() {
            "identity" => reader,
            "gzip" | "x-gzip" => Box::new(MultiGzDecoder::new(reader)),
            "deflate" => Box::new(ZlibDecoder::new(reader)),
            "br" => Box::new(brotli_decompressor::Decompressor::new(reader, 0)),
            "zstd" => Box::new(ruzstd::decoding::StreamingDecoder::new(reader).ok()?),
            _ => return None,
        };
    }
    let mut decoded = Vec::new();
    reader.take(CONTENT_MAX as u64).read_to_end(&mut decoded).ok()?;
    Some(decoded)
}

/// GraphQL and JSON-RPC have their errors in a successful response, and a batch has a list of responses.
fn json_error(content: &[u8]) -> Option<String> {
    let document = serde_json::from_slice::<Value>(content).ok()?;
    let batch = document.as_array();
    let is_error = |error: &&Value| {
        // A list of jobs can have a text about each one's failure.
        error.is_object() || batch.is_none() && error.as_str().is_some_and(|it| !it.is_empty())
    };
    let responses = batch.map_or(std::slice::from_ref(&document), Vec::as_slice);
    let errors = responses.iter().flat_map(|it| {
        [&it["error"]].into_iter().chain(it["errors"].as_array().into_iter().flatten())
    });
    errors.filter(is_error).map(Value::to_string).reduce(|all, next| all + &next)
}

fn grpc_error(response: &Message, content: &[u8]) -> Option<String> {
    let form = response.head.field("content-type")?.strip_prefix("application/grpc")?;
    let frames = match form.starts_with("-web-text") {
        // Each frame has its own padding.
        true => content.chunks(4).flat_map(|it| BASE64_STANDARD.decode(it)).flatten().collect(),
        false => content.to_vec(),
    };
    let (mut fields, mut rest) = (response.head.fields.clone(), &frames[..]);
    while let Some(([flags, size @ ..], later)) = rest.split_first_chunk::<5>()
        && let Some((frame, later)) = later.split_at_checked(u32::from_be_bytes(*size) as usize)
    {
        if flags & GRPC_TRAILERS != 0 {
            fields.extend(frame.split(|byte| *byte == b'\n').filter_map(field));
        }
        rest = later;
    }
    let value = |name: &str| fields.iter().find(|it| it.0 == name).map_or("", |it| &it.1);
    let code = GRPC_ERRORS.into_iter().find(|code| *code == value("grpc-status"))?;
    // A `$` keeps the number from counting as an ID.
    Some(format!("${code} {}", value("grpc-message")))
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use flate2::Compression;
    use flate2::read::{GzEncoder, ZlibEncoder};

    use super::*;

    const ERROR: &[u8] = br#"{"error":"x"}"#;

    fn reading(status: u16, fields: &str, body: &[u8]) -> Reading {
        let head = format!("HTTP/1.1 {status} Text\r\n{fields}\r\n\r\n");
        let mut input = BytesMut::from(&[head.as_bytes(), body].concat()[..]);
        let mut response = Message::response(&mut input, "GET").expect("a head");
        response.feed(&mut input);
        read(&response)
    }

    fn is_refusal(status: u16, fields: &str, body: &[u8]) -> bool {
        matches!(reading(status, fields, body), Reading::Refusal(_))
    }

    #[test]
    fn refusal_is_a_status_or_a_key_of_the_body() {
        for (status, body, expected) in [
            (503, "", true),
            (429, "", true),
            (404, r#"{"error": "no such order"}"#, false),
            (200, r#"{"errors": [{"message": "down"}], "data": null}"#, true),
            (200, r#"{"error": {"code": -32603}}"#, true),
            (200, r#"[{"result": 1}, {"error": {"code": -32603}}]"#, true),
            (200, r#"[{"data": 1}, {"errors": [{"message": "down"}]}]"#, true),
            (200, r#"[{"job": 1, "error": "too large"}]"#, false),
            (200, r#"{"errors": [], "error": null}"#, false),
            (200, r#"{"error": "", "errors": 0}"#, false),
            (200, "[1]", false),
        ] {
            assert_eq!(is_refusal(status, "a: b", body.as_bytes()), expected, "{body}");
        }
    }

    #[test]
    fn refusals_differ_by_their_reason_but_not_by_ids() {
        let of = |body: &str| reading(200, "a: b", format!(r#"{{"error": "{body}"}}"#).as_bytes());
        assert_eq!(of("order 17 is closed"), of("order 9f3 is closed"));
        assert_ne!(of("order 17 is closed"), of("the database is down"));
    }

    #[test]
    fn compressed_error_is_seen() {
        let bytes = |reader: &mut dyn Read| {
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes).map(|_| bytes).expect("it is in memory")
        };
        let level = ruzstd::encoding::CompressionLevel::Fastest;
        for (coding, body) in [
            ("GZip", bytes(&mut GzEncoder::new(ERROR, Compression::fast()))),
            ("deflate", bytes(&mut ZlibEncoder::new(ERROR, Compression::fast()))),
            ("zstd", ruzstd::encoding::compress_to_vec(ERROR, level)),
            // One block without compression.
            ("br", [b"\x0b\x06\x80", ERROR, b"\x03"].concat()),
        ] {
            assert!(is_refusal(200, &format!("content-encoding: {coding}"), &body), "{coding}");
        }
        assert_eq!(reading(200, "content-encoding: lz4", ERROR), Reading::Unreadable);
        assert_eq!(reading(200, "content-encoding: gzip", b""), Reading::Answer);
    }

    #[test]
    fn status_of_grpc_web_is_in_the_head_or_in_the_last_frame() {
        let [binary, text] =
            ["", "-text"].map(|it| format!("content-type: application/grpc-web{it}"));
        for (code, expected) in [("14", true), ("13", true), ("5", false), ("0", false)] {
            let trailer = format!("grpc-status:{code:>2}\r\n");
            let frames =
                [b"\0\0\0\0\x0242".to_vec(), [b"\x80\0\0\0\x10", trailer.as_bytes()].concat()];
            let encoded = frames.each_ref().map(|it| BASE64_STANDARD.encode(it)).concat();
            assert_eq!(is_refusal(200, &binary, &frames.concat()), expected);
            assert_eq!(is_refusal(200, &text, encoded.as_bytes()), expected);
            assert_eq!(is_refusal(200, &format!("{binary}\r\ngrpc-status: {code}"), b""), expected);
        }
    }
}
