use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use shiguredo_http2::{HeaderField, HpackEncoder};

use super::frames::{Content, PREFACE, Reader, error_name};
use crate::Sender::{self, Client, Server};
use crate::{Decoder, Edit, Effect, Fault, Opacity, Opening, Reading, Weight, grpc_subject};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let size = (payload.len() as u32).to_be_bytes();
    [&size[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn message(stream: u32, flags: u8, body: &[u8]) -> Vec<u8> {
    frame(DATA, flags, stream, &[&[0][..], &(body.len() as u32).to_be_bytes(), body].concat())
}

/// A connection whose receivers decode what is left after the edits. All arrays are by the sender.
#[derive(Default)]
struct Link {
    decoder: Decoder,
    encoders: [HpackEncoder; 2],
    written: [Vec<u8>; 2],
    edits: Vec<Edit>,
}

impl Link {
    fn open() -> Self {
        let mut link = Link::default();
        link.write(Server, &frame(SETTINGS, 0, 0, b""));
        link.write(Client, &[PREFACE, &frame(SETTINGS, 0, 0, b"")].concat());
        link
    }

    fn head(&mut self, sender: Sender, stream: u32, flags: u8, fields: &[(&str, &str)]) -> Vec<u8> {
        let fields = Vec::from_iter(fields.iter().map(|it| HeaderField::new(it.0, it.1).unwrap()));
        let mut block = Vec::new();
        self.encoders[sender as usize].encode(&mut block, &fields);
        frame(HEADERS, flags | END_HEADERS, stream, &block)
    }

    fn call(&mut self, stream: u32, path: &str, body: &[u8]) -> Vec<u8> {
        let fields = [(":path", path), ("content-type", "application/grpc")];
        [self.head(Client, stream, 0, &fields), message(stream, END_STREAM, body)].concat()
    }

    fn reply(&mut self, stream: u32, body: &[u8]) -> Vec<u8> {
        let head = self.head(Server, stream, 0, &[(":status", "200")]);
        let trailers = self.head(Server, stream, END_STREAM, &[("grpc-status", "0")]);
        [head, message(stream, 0, body), trailers].concat()
    }

    fn write(&mut self, sender: Sender, bytes: &[u8]) -> Reading {
        self.edits.extend(self.decoder.settle());
        self.written[sender as usize].extend(bytes);
        self.decoder.feed(sender, bytes)
    }

    fn text(&mut self, sender: Sender, bytes: &[u8]) -> String {
        self.write(sender, bytes).decoded.unwrap().text
    }

    fn inject(&mut self, fault: Fault, at: Opening) {
        self.edits.extend(self.decoder.inject(fault, at, ["client", "server"]).edits);
    }

    /// Writes, with a fault at the first event.
    fn strike(&mut self, sender: Sender, bytes: &[u8], fault: Fault) -> Opening {
        let at = self.write(sender, bytes).events[0].opening.unwrap();
        self.inject(fault, at);
        at
    }

    /// Returns the frames that have arrived from one side, and whether the connection has ended then.
    fn frames(&mut self, from: Sender) -> (Vec<super::Frame>, bool) {
        self.edits.extend(self.decoder.settle());
        let (written, mut bytes, mut end, mut is_over) =
            (&self.written[from as usize], Vec::<u8>::new(), 0, false);
        for edit in &self.edits {
            let Edit::Replace { sender, part, bytes: new, is_last } = edit else { panic!() };
            if *sender == from && !is_over {
                bytes.extend(&written[end..part.start as usize]);
                bytes.extend(new);
                (end, is_over) = (part.end as usize, *is_last);
            }
        }
        bytes.extend(written[end..].iter().filter(|_| !is_over));
        (Reader::default().feed(from, &bytes).expect("the edits leave valid frames"), is_over)
    }

    fn arrived(&mut self, from: Sender) -> String {
        let (frames, is_over) = self.frames(from);
        let text = |frame: &super::Frame| {
            let text = match &frame.content {
                Content::Head { .. } => frame.head_text().lines().next()?.to_owned(),
                Content::Data { data, .. } => format!("{} bytes", data.len()),
                Content::Reset(code) => error_name(*code),
                Content::Window(increment) => format!("+{increment}"),
                Content::GoAway { last, .. } => format!("GOAWAY {last}"),
                Content::Ping { .. } => "PING".to_owned(),
                _ => return None,
            };
            Some(format!("{} {text}", frame.stream))
        };
        let texts = frames.iter().filter_map(text).chain(is_over.then(|| "end".to_owned()));
        Vec::from_iter(texts).join(", ")
    }
}

#[test]
fn one_write_has_an_event_for_each_call() {
    let link = &mut Link::open();
    let calls = [link.call(1, "/a.B/Get", b""), link.call(3, "/a.B/Put", b"\x0a\x03ann")].concat();
    let Reading { decoded, events, .. } = link.write(Client, &calls);
    assert_eq!(decoded.unwrap().text, r#"a.B/Get {}; a.B/Put {1: "ann"}"#);
    let calls = events.iter().flat_map(|it| &it.call).map(|it| (it.stream, it.subject.effect));
    assert_eq!(Vec::from_iter(calls), [(1, Effect::None), (3, Effect::Commit)]);
    let error = [(":status", "200"), ("grpc-status", "5"), ("grpc-message", "no%20such")];
    let replies = [link.reply(3, b"\x08\x07"), link.head(Server, 1, END_STREAM, &error)].concat();
    let Reading { decoded, events, .. } = link.write(Server, &replies);
    assert_eq!(decoded.unwrap().text, "Put: OK {1: 7}; Get: NOT_FOUND: no such");
    assert_eq!([&events[0].errors[..], &events[1].errors], [&[][..], &["NOT_FOUND: no such"]]);
}

#[test]
fn number_of_messages_does_not_depend_on_the_writes() {
    for size in 1..80 {
        let link = &mut Link::open();
        let fields = [(":path", "/a/Put"), ("content-type", "application/grpc")];
        let head = link.head(Client, 1, 0, &fields);
        let end = frame(DATA, END_STREAM, 1, b"");
        let bytes = [head, message(1, 0, b"a"), message(1, 0, b"b"), end].concat();
        let events = bytes.chunks(size).flat_map(|piece| link.write(Client, piece).events);
        assert_eq!(events.map(|event| event.call.unwrap().progress.begun).sum::<u32>(), 2);
    }
}

#[test]
fn plain_request_reads_like_one_of_http_1() {
    let link = &mut Link::open();
    let fields = [(":method", "GET"), (":path", "/orders/7?token=sesame")];
    let request = link.head(Client, 1, END_STREAM, &fields);
    assert_eq!(link.text(Client, &request), "GET /orders/7?token=*** HTTP/2");
    let head = link.head(Server, 1, 0, &[(":status", "409")]);
    let response = [head, frame(DATA, END_STREAM, 1, b"sold out")].concat();
    assert_eq!(link.text(Server, &response), "GET /orders/*: HTTP/2 409 sold out");
}

#[test]
fn strings_of_a_login_are_hidden() {
    for path in ["/a.Users/Login", "/etcdserverpb.Auth/UserAdd", "/a.B/ResetPassword"] {
        let link = &mut Link::open();
        let call = link.call(1, path, b"\x0a\x06sesame");
        assert_eq!(link.text(Client, &call), format!("{} {{1: ***}}", &path[1..]));
    }
}

#[test]
fn strings_of_a_login_and_binary_metadata_are_known_as_secrets_from_then_on() {
    let mut link = Link::open();
    let mut bytes = link.call(1, "/a.Users/Login", b"\x0a\x07hunter2\x12\x09\x0a\x07nested1");
    bytes.extend(link.call(3, "/a.Books/GetAuthor", b"\x0a\x07public1"));
    bytes.extend(link.head(Client, 5, 0, &[(":path", "/"), ("x-token-bin", "YmluYXJ5MQ==")]));
    let mut secrets = crate::Secrets::default();
    secrets.learn_text(&link.write(Client, &bytes).heads);
    assert_eq!(secrets.mask("hunter2 nested1 binary1 public1"), "*** *** *** public1");
}

#[test]
fn effect_depends_on_the_first_word_of_the_method() {
    let reads = |path| grpc_subject("application/grpc+proto", path).unwrap().effect == Effect::None;
    assert!(["/a/GetUser", "/a/list", "/a/read_rows"].into_iter().all(reads));
    assert!(!["/a/Checkout", "/a/Put", "/a/"].into_iter().any(reads));
    assert_eq!(grpc_subject("application/grpc-web", "/a/Get"), None);
}

#[test]
fn window_update_matters_only_if_a_call_waits_for_it() {
    let link = &mut Link::open();
    let head =
        link.head(Client, 1, 0, &[(":path", "/a/Put"), ("content-type", "application/grpc")]);
    link.write(Client, &head);
    let update = frame(WINDOW_UPDATE, 0, 0, &1000_u32.to_be_bytes());
    assert_eq!(link.write(Server, &update).decoded.unwrap().weight, Weight::Routine);
    link.write(Client, &message(1, 0, &vec![0; 66_535 - 5]));
    let at = link.strike(Server, &update, Fault::HoldWindows);
    link.write(Server, &frame(PING, 0, 0, &[0; 8]));
    link.edits.extend(link.decoder.settle());
    link.decoder.release(Fault::HoldWindows, at);
    assert_eq!(link.arrived(Server), "0 +1000, 0 PING, 0 +1000");
}

#[test]
fn dropped_head_leaves_the_later_ones_readable_and_its_data_is_credited() {
    let link = &mut Link::open();
    let (first, second) = (link.call(1, "/a/Put", b"abc"), link.call(3, "/a/Put", b""));
    link.strike(Client, &first, Fault::Refuse);
    link.write(Client, &second);
    assert_eq!(link.arrived(Client), "3 :path: /a/Put, 3 5 bytes");
    assert_eq!(link.arrived(Server), "1 :status: 200, 0 +8");
}

#[test]
fn graceful_goaway_includes_each_call_before_the_answer_to_its_ping() {
    let link = &mut Link::open();
    let calls = [1, 3, 5].map(|stream| link.call(stream, "/a/Put", b""));
    link.strike(Client, &calls[0], Fault::GoAway);
    link.write(Client, &[&calls[1][..], &frame(PING, 1, 0, b"draining"), &calls[2]].concat());
    assert_eq!(link.arrived(Client), "1 :path: /a/Put, 1 5 bytes, 3 :path: /a/Put, 3 5 bytes");
    assert_eq!(link.arrived(Server), "0 GOAWAY 2147483647, 0 PING, 0 GOAWAY 3, 0 +5");
    let replies = [1, 3].map(|stream| link.reply(stream, b"")).concat();
    link.write(Server, &replies);
    assert!(link.arrived(Server).ends_with("3 5 bytes, 3 grpc-status: 0, end"));
}

#[test]
fn nothing_overtakes_the_settings_of_the_server() {
    let link = &mut Link::default();
    let call = [PREFACE, &frame(SETTINGS, 0, 0, b""), &link.call(1, "/a/Put", b"")].concat();
    link.strike(Client, &call, Fault::Exclude);
    assert_eq!([link.arrived(Client), link.arrived(Server)], ["", ""]);
    link.write(Server, &frame(SETTINGS, 0, 0, b""));
    assert!(matches!(link.frames(Server).0[0].content, Content::Settings { .. }));
    assert_eq!(link.arrived(Server), "0 GOAWAY 0, 0 +5, end");
}

#[test]
fn bytes_that_do_not_parse_make_the_connection_opaque() {
    for bytes in [
        frame(HEADERS, END_HEADERS, 1, b"\xff\xff"),
        frame(DATA, 0, 0, b""),
        [frame(HEADERS, 0, 1, b""), frame(PING, 0, 0, &[0; 8])].concat(),
        frame(HEADERS, 0, 1, &vec![0x83; 2 << 20]),
    ] {
        let link = &mut Link::open();
        assert!(link.write(Client, &bytes).decoded.is_none());
        assert_eq!(link.decoder.opacity(), Some(Opacity::Malformed));
    }
}

const FAULTS: [Fault; 7] = {
    use Fault::*;
    [Refuse, Replace, GoAway, Exclude, Reset, Cut, HoldStream]
};

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 500, ..ProptestConfig::default() })]

    /// Each step writes the next bytes of one side, wherever frames end, and can have a fault.
    #[test]
    fn edits_keep_the_rules_of_http_2(
        steps in prop::collection::vec((any::<bool>(), 1..90_usize, prop::option::of(select(&FAULTS[..]))), 1..40),
    ) {
        let link = &mut Link::open();
        let (mut unsent, mut next, mut answered) = ([Vec::new(), Vec::new()], 1, 0);
        let (mut charged, mut faults) = ([0; 2], Vec::new());
        for (is_client, size, fault) in steps {
            let sender = if is_client { Client } else { Server };
            let arrived = link.frames(Client).0;
            let is_new = |it: &&super::Frame| it.stream > answered && matches!(it.content, Content::Data { .. });
            if is_client {
                unsent[0].extend(link.call(next, &format!("/a/Put{}", next % 3), b"abc"));
                (next, charged[0]) = (next + 2, charged[0] + 8);
            } else if let Some(request) = arrived.iter().find(is_new) {
                unsent[1].extend(link.reply(request.stream, b"abc"));
                (answered, charged[1]) = (request.stream, charged[1] + 8);
            }
            let own = &mut unsent[sender as usize];
            let bytes = Vec::from_iter(own.drain(..size.min(own.len())));
            let last = link.write(sender, &bytes).events.pop().and_then(|event| event.opening);
            if let Some((fault, at)) = fault.zip(last).filter(|(fault, at)| at.allows(*fault)) {
                link.inject(fault, at);
                faults.push((fault, at));
            }
        }
        for sender in [Client, Server] {
            link.write(sender, &unsent[sender as usize]);
        }
        for (fault, at) in faults.into_iter().filter(|it| it.0 == Fault::HoldStream) {
            link.edits.extend(link.decoder.settle());
            link.decoder.release(fault, at);
        }
        let ((requests, _), (replies, is_closed)) = (link.frames(Client), link.frames(Server));
        let heads = requests.iter().filter(|it| matches!(it.content, Content::Head { .. }));
        let delivered = Vec::from_iter(heads.map(|it| it.stream));
        prop_assert!(delivered.is_sorted());
        prop_assert!(requests.iter().all(|it| it.stream == 0 || delivered.contains(&it.stream)));
        for reply in &replies {
            match reply.content {
                Content::GoAway { last, .. } => prop_assert!(delivered.iter().all(|it| *it <= last)),
                Content::Reset(7) => prop_assert!(!delivered.contains(&reply.stream)),
                _ => {}
            }
        }
        for (charged, own, other) in [(charged[0], &requests, &replies), (charged[1], &replies, &requests)] {
            let data = own.iter().map(|it| if let Content::Data { charge, .. } = it.content { charge } else { 0 });
            let credit = other.iter().map(|it| if let Content::Window(size) = it.content { size } else { 0 });
            prop_assert!(is_closed || data.chain(credit).sum::<u32>() == charged);
        }
    }
}
