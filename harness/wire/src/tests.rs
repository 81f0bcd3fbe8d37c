use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::Sender::{Client, Server};
use super::*;

const STARTUP: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0a\0\0";
const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";
const GET: &[u8] = b"GET /orders?id=1 HTTP/1.1\r\nhost: a\r\n\r\n";

impl Decoder {
    fn decode(&mut self, sender: Sender, bytes: &[u8]) -> Option<Decoded> {
        self.feed(sender, bytes).decoded
    }

    fn opening(&mut self, sender: Sender, bytes: &[u8]) -> Option<Opening> {
        self.feed(sender, bytes).events[0].opening
    }
}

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
    let described =
        [frame(b'1', b""), frame(b't', b"\0\x01\0\0\0\x17"), frame(b'T', column), ready()];
    assert_eq!(text(Server, &described), "");
    let bind = frame(b'B', b"\0s\0\0\x01\0\x01\0\x01\0\0\0\x04\0\0\0\x09\0\x01\0\x01");
    assert_eq!(text(Client, &[bind, frame(b'E', &[0; 5]), sync()]), "select $1 [9]");
    assert_eq!(text(Server, &[frame(b'2', b"")]), "");
    let rows = [frame(b'D', b"\0\x01\0\0\0\x04\0\0\0\x09"), frame(b'C', b"SELECT 1\0"), ready()];
    assert_eq!(text(Server, &rows), "SELECT 1 (9)");
    let error = frame(b'E', b"SERROR\0VERROR\0C40001\0Mcould not serialize\0\0");
    assert_eq!(text(Server, &[error]), "ERROR 40001: could not serialize");
}

/// Returns requests such as `P:select 1,B,E,S`.
fn requests(text: &str) -> Vec<Vec<u8>> {
    let request = |item: &str| match item.split_once(':').unwrap_or((item, "")) {
        ("Q", sql) => frame(b'Q', format!("{sql}\0").as_bytes()),
        ("P", sql) => frame(b'P', format!("\0{sql}\0\0\0").as_bytes()),
        ("B", _) => frame(b'B', &[0; 8]),
        ("E", _) => frame(b'E', &[0; 5]),
        ("C", _) => frame(b'C', b"Ss\0"),
        (kind, _) => frame(kind.as_bytes()[0], b""),
    };
    text.split(',').map(request).collect()
}

/// Returns the requests of a write that an error would replace.
fn replaced(decoder: &mut Decoder, sent: &mut u64, text: &str) -> String {
    let requests = requests(text);
    let opening = decoder.opening(Client, &requests.concat());
    let mut items = Vec::new();
    for (item, request) in text.split(',').zip(requests) {
        if let Some(Opening { start, end, .. }) = opening {
            items.extend((start..end).contains(sent).then_some(item));
        }
        *sent += request.len() as u64;
    }
    items.join(",")
}

#[test]
fn error_replaces_the_first_ordinary_statement_and_the_rest_of_its_batch() {
    for (write, expected) in [
        ("Q:-- name: A\nselect 1", "Q:-- name: A\nselect 1"),
        ("Q:/* a /* b */ commit */ (select 1)", "Q:/* a /* b */ commit */ (select 1)"),
        ("Q:begin; delete", "Q:begin; delete"),
        ("Q:BEGIN,P:a,B,E,S", "P:a,B,E,S"),
        ("P:BEGIN,B,E,P:a,B,E,P:commit,B,E,S,Q:b", "P:a,B,E,P:commit,B,E,S"),
        ("C,S,P:a,S,B,E,S", "B,E,S"),
        // The savepoint can fail, and the server would then skip the replacement and wait for the `Sync`.
        ("P:savepoint s,B,E,P:a,B,E,S", ""),
        ("P:a,B,E,H", ""),
        ("Q:COMMIT,Q: rollback;,Q:/* a */ commit,Q:begin; -- b,Q:", ""),
    ] {
        assert_eq!(replaced(&mut session(b"T"), &mut (STARTUP.len() as u64), write), expected);
    }
    assert_eq!(replaced(&mut session(b"E"), &mut (STARTUP.len() as u64), "Q:a"), "");
}

#[test]
fn earlier_requests_keep_an_error_away_only_if_they_can_make_the_server_skip() {
    let error = || frame(b'E', b"SERROR\0C42601\0Mno\0\0");
    let copy = vec![frame(b'1', b""), frame(b'2', b""), frame(b'G', &[0; 3])];
    let copied = vec![frame(b'C', b"COPY 1\0"), frame(b'Z', b"I")];
    let large = format!("Q:{}", "a".repeat(5 << 20));
    for (earlier, expected) in [
        (vec![("P:a,H", vec![frame(b'1', b"")])], "B,E,S"),
        (vec![("P:a,H", vec![])], ""),
        (vec![("P:a,H", vec![error()])], ""),
        (vec![("P:a,S", vec![])], "B,E,S"),
        (vec![("P:copy,B,E,S", copy), ("d,c,S", copied)], "B,E,S"),
        (vec![("P:a,S", vec![]), (&large, vec![])], "B,E,S"),
    ] {
        let (decoder, sent) = (&mut session(b"I"), &mut (STARTUP.len() as u64));
        for (write, replies) in earlier {
            for piece in requests(write).concat().chunks(1 << 16) {
                decoder.decode(Client, piece).unwrap();
                *sent += piece.len() as u64;
            }
            decoder.decode(Server, &replies.concat()).unwrap();
        }
        assert_eq!(replaced(decoder, sent, "B,E,S"), expected);
    }
}

#[test]
fn secret_parameters_and_columns_are_hidden() {
    let mut decoder = session(b"I");
    let mut text =
        |sender, frames: &[Vec<u8>]| decoder.decode(sender, &frames.concat()).unwrap().text;
    let bind = frame(b'B', b"\0\0\0\0\0\x02\0\0\0\x01x\0\0\0\x017\0\0");
    let write = [requests("P:set password = $1 + $2"), vec![bind], requests("E,S")].concat();
    assert_eq!(text(Client, &write), "set password = $1 + $2 [***, 7]");
    let columns = [&b"\0\x02id\0"[..], &[0; 18], b"api_token\0", &[0; 18]].concat();
    let row = frame(b'D', b"\0\x02\0\0\0\x01a\0\0\0\x01b");
    assert_eq!(text(Server, &[frame(b'T', &columns), row]), "(a, ***)");
}

#[test]
fn encrypted_session_is_left_alone() {
    let mut decoder = after(b"\0\0\0\x08\x04\xd2\x16\x2f");
    assert_eq!(decoder.decode(Server, b"S"), None);
    assert_eq!(decoder.decode(Client, STARTUP), None);
    assert_eq!(decoder.opacity(), Some(Opacity::Encrypted));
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
        (Client, "*2\r\n+auth\r\n+a\r\n*2\r\n+GET\r\n+b\r\n", "auth ***; GET b"),
        (Client, "*6\r\n+HELLO\r\n+3\r\n+AUTH\r\n+a\r\n+b\r\n+c\r\n", "HELLO 3 AUTH *** *** c"),
        (Server, "*4\r\n+password\r\n+a\r\n+auth\r\n+b\r\n", "[password *** auth b]"),
        (Server, "*0\r\n", "[]"),
        (Server, "*2\r\n*2\r\n:1\r\n$-1\r\n+OK\r\n", "[[1 nil] OK]"),
        (Server, "%1\r\n+a\r\n#t\r\n_\r\n", "[a true]; nil"),
        (Server, "-READONLY no\r\n", "READONLY no"),
    ] {
        assert_eq!(after(PING).decode(sender, bytes.as_bytes()).unwrap().text, expected);
    }
}

#[test]
fn redis_hides_the_reply_to_a_command_that_names_a_secret() {
    let mut decoder = after(PING);
    let mut reply = |command: &str| {
        decoder.decode(Client, command.as_bytes());
        decoder.decode(Server, b"$6\r\nsesame\r\n").unwrap().text
    };
    assert_eq!(reply("*3\r\n+HGET\r\n+user\r\n+password\r\n"), "***");
    assert_eq!(reply("*2\r\n+GET\r\n+name\r\n"), "sesame");
    assert_eq!(reply("*2\r\n+GET\r\n+api_token:7\r\n"), "***");
}

#[test]
fn http_shows_the_body_of_an_error_and_the_end_of_a_long_path() {
    let text = |bytes: &[u8]| after(GET).decode(Server, bytes).unwrap().text;
    assert_eq!(text(b"HTTP/1.1 409 Conflict\r\n\r\nsold out"), "HTTP/1.1 409 Conflict: sold out");
    assert_eq!(text(b"HTTP/1.1 200 OK\r\n\r\ntea"), "HTTP/1.1 200 OK");
    let request = format!("POST /{}/cancel HTTP/1.1\r\n\r\n", "orders/".repeat(40));
    assert!(
        after(GET).decode(Client, request.as_bytes()).unwrap().text.ends_with("/cancel HTTP/1.1")
    );
}

#[test]
fn http_exchange_is_one_request_and_its_final_response() {
    let mut decoder = after(GET);
    let mut exchange = |sender, bytes: &[u8]| {
        let opening = decoder.opening(sender, bytes)?;
        [Fault::Refuse, Fault::Replace].into_iter().find(|fault| opening.allows(*fault))
    };
    assert_eq!(exchange(Server, b"HTTP/1.1 100 Continue\r\n\r\n"), None);
    assert_eq!(exchange(Server, b"HTTP/1.1 200 OK\r\n\r\n"), Some(Fault::Replace));
    assert_eq!(exchange(Client, GET), Some(Fault::Refuse));
    assert_eq!(exchange(Client, GET), None);
    assert_eq!(exchange(Server, b"HTTP/1.1 200 OK\r\n\r\n"), None);
    let Decoded { text, topic, .. } = after(GET).decode(Client, GET).unwrap();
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
    fn hiding_accepts_any_text(text in "(token|AUTH|://|[ =:'\"@\\\\é1a]){0,12}") {
        prop_assert!(!hide(&("password='sesame' ".to_owned() + &text)).contains("sesame"));
        prop_assert!(hide(&text) == text || hide(&text).contains("***"));
    }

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
