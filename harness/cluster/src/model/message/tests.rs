use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::Sender::{Client, Server};
use super::*;

const STARTUP: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0a\0\0";
const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";
const GET: &[u8] = b"GET /orders?id=1 HTTP/1.1\r\nhost: a\r\n\r\n";

fn frame(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn after(first: &[u8]) -> Decoder {
    let mut decoder = Decoder::default();
    decoder.decode(Client, first).expect("it knows the protocol");
    decoder
}

fn session(status: &[u8]) -> Decoder {
    let mut decoder = after(STARTUP);
    decoder.decode(Server, &frame(b'Z', status));
    decoder
}

#[test]
fn cached_statement_shows_its_sql_parameters_and_rows() {
    let mut decoder = session(b"I");
    let mut text =
        |sender, frames: &[Vec<u8>]| decoder.decode(sender, &frames.concat()).unwrap().text;
    let (sync, ready) = (|| frame(b'S', b""), || frame(b'Z', b"I"));
    let prepare = [frame(b'P', b"s\0select\n $1\0\0\0"), frame(b'D', b"Ss\0"), sync()];
    assert_eq!(text(Client, &prepare), "prepare select $1");
    let column = b"\0\x01n\0\0\0\0\0\0\0\0\0\0\x17\0\x04\xff\xff\xff\xff\0\0";
    let described = [frame(b't', b"\0\x01\0\0\0\x17"), frame(b'T', column), ready()];
    assert_eq!(text(Server, &described), "");
    let bind = frame(b'B', b"\0s\0\0\x01\0\x01\0\x01\0\0\0\x04\0\0\0\x09\0\x01\0\x01");
    assert_eq!(text(Client, &[bind, frame(b'E', &[0; 5]), sync()]), "select $1 [9]");
    let rows = [frame(b'D', b"\0\x01\0\0\0\x04\0\0\0\x09"), frame(b'C', b"SELECT 1\0"), ready()];
    assert_eq!(text(Server, &rows), "SELECT 1 (9)");
    let error = frame(b'E', b"SERROR\0VERROR\0C40001\0Mcould not serialize\0\0");
    assert_eq!(text(Server, &[error]), "ERROR 40001: could not serialize");
}

#[test]
fn error_replaces_only_an_ordinary_statement_that_is_alone() {
    let query = |sql: &str| frame(b'Q', format!("{sql}\0").as_bytes());
    let exchange =
        |decoder: &mut Decoder, sql| decoder.decode(Client, &query(sql)).unwrap().exchange;
    let mut decoder = session(b"T");
    assert_eq!(
        exchange(&mut decoder, "-- name: A\nselect 1"),
        Some(Exchange::Statement { size: 25 })
    );
    assert_eq!(exchange(&mut decoder, "select 2"), None);
    assert_eq!(exchange(&mut session(b"E"), "select 1"), None);
    for sql in ["COMMIT", " rollback;", "/* a */ commit", ""] {
        assert_eq!(exchange(&mut session(b"T"), sql), None, "{sql}");
    }
}

#[test]
fn encrypted_session_is_left_alone() {
    let mut decoder = after(b"\0\0\0\x08\x04\xd2\x16\x2f");
    assert_eq!(decoder.decode(Server, b"S"), None);
    assert_eq!(decoder.decode(Client, STARTUP), None);
}

#[test]
fn redis_shows_arguments_and_replies() {
    for (sender, bytes, expected) in [
        (
            Client,
            "*3\r\n$3\r\nSET\r\n$2\r\n$5\r\n$5\r\ncafé\r\n*1\r\n$4\r\nEXEC\r\n",
            "SET $5 café; EXEC",
        ),
        (Client, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$90000\r\nabc", "SET k …"),
        (Server, "*0\r\n", "[]"),
        (Server, "*2\r\n*2\r\n:1\r\n$-1\r\n+OK\r\n", "[[1 nil] OK]"),
        (Server, "%1\r\n+a\r\n#t\r\n_\r\n", "[a true]; nil"),
        (Server, "-READONLY no\r\n", "READONLY no"),
    ] {
        assert_eq!(after(PING).decode(sender, bytes.as_bytes()).unwrap().text, expected);
    }
}

#[test]
fn http_exchange_is_one_request_and_its_final_response() {
    let mut decoder = after(GET);
    let mut exchange =
        |sender, bytes: &[u8]| decoder.decode(sender, bytes).and_then(|it| it.exchange);
    assert_eq!(exchange(Server, b"HTTP/1.1 100 Continue\r\n\r\n"), None);
    assert_eq!(exchange(Server, b"HTTP/1.1 200 OK\r\n\r\n"), Some(Exchange::HttpResponse));
    assert_eq!(exchange(Client, GET), Some(Exchange::HttpRequest));
    assert_eq!(exchange(Client, GET), None);
    assert_eq!(exchange(Server, b"HTTP/1.1 200 OK\r\n\r\n"), None);
    let Decoded { text, topic, .. } = http::request(GET).unwrap();
    assert_eq!([text, topic], ["GET /orders?id=1 HTTP/1.1", "GET /orders"]);
}

fn writes() -> impl Strategy<Value = Vec<u8>> {
    let body = || prop::collection::vec(prop_oneof![0..3_u8, any::<u8>()], 0..24);
    let kinds = select(&b"QPBDECHSXpdfcRKv123sIZNAtTnGW"[..]);
    let redis = "([*$%~>|=!:,#(_+;.-](-?[0-9]{0,2}|\\?|[0-9]{19,20}|txt:a|t)(\r\n)?){1,6}";
    prop_oneof![
        3 => (kinds, body()).prop_map(|(kind, body)| frame(kind, &body)),
        3 => redis.prop_map(String::into_bytes),
        1 => body(),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 5000, ..ProptestConfig::default() })]

    #[test]
    fn any_traffic_gives_a_short_line_or_none(
        first in select(&[STARTUP, PING, GET][..]),
        writes in prop::collection::vec((select(&[Client, Server][..]), writes()), 1..4),
    ) {
        let mut decoder = after(first);
        for (sender, bytes) in writes {
            let text = decoder.decode(sender, &bytes).unwrap_or_default().text;
            prop_assert!(text.chars().count() <= 201 && !text.contains(char::is_control));
        }
    }
}
