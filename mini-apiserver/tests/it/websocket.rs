//! Watches over WebSocket, as fabric8 opens them. `requests` holds kube-apiserver to the same answers.

use std::io::{Read, Write};

use serde_json::{Value, json};

use crate::requests::start_program;
use crate::upstream::{Answer, Client};

const MAPS: &str = "/api/v1/namespaces/kube-public/configmaps";

// The first byte of a frame that holds a whole message.
const TEXT: u8 = 0x81;
const BINARY: u8 = 0x82;
const CLOSE: u8 = 0x88;
const PING: u8 = 0x89;
const PONG: u8 = 0x8a;

/// Sends the handshake of the example in RFC 6455.
fn open(client: &mut Client, query: &str, accept: &str) -> Answer {
    let headers = [
        ("Accept", accept),
        ("Connection", "keep-alive, Upgrade"),
        ("Origin", "https://127.0.0.1"),
        ("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="),
        ("Sec-WebSocket-Version", "13"),
        ("Upgrade", "WebSocket"),
    ];
    client
        .try_send("GET", &format!("{MAPS}?watch=true&resourceVersion=0&{query}"), &headers, b"")
        .expect("an answer")
}

/// Returns the first byte and the payload of the next frame; `None` at the end of the connection.
fn receive(client: &mut Client) -> Option<(u8, Vec<u8>)> {
    let mut read = |length| {
        let mut bytes = vec![0; length];
        client.connection().read_exact(&mut bytes).ok().map(|()| bytes)
    };
    let head = read(2)?;
    let length = match head[1] {
        126 => read(2)?,
        127 => read(8)?,
        short => vec![short],
    };
    let length = length.into_iter().fold(0, |all, byte| all << 8 | usize::from(byte));
    Some((head[0], read(length).expect("a whole frame")))
}

/// Sends a short frame with a mask, as every client must.
fn send(client: &mut Client, code: u8, data: &[u8]) {
    let head = [code, 0x80 | data.len() as u8, 1, 1, 1, 1];
    let frame: Vec<u8> = head.into_iter().chain(data.iter().map(|byte| byte ^ 1)).collect();
    let stream = client.connection().get_mut();
    stream.write_all(&frame).and_then(|()| stream.flush()).expect("it is open");
}

pub fn check(connect: impl Fn() -> Client) {
    let (mut user, mut watch) = (connect(), connect());
    let answer = open(&mut watch, "", "application/json");
    assert_eq!(answer.status, 101, "{answer:?}");
    assert_eq!(answer.header("sec-websocket-accept").next(), Some("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="));
    // The three forms of a length.
    for size in [0, 1000, 200_000] {
        let map = json!({ "metadata": { "generateName": "a" }, "data": { "a": "a".repeat(size) } });
        let created = user.send("POST", MAPS, &map).body;
        let (code, data) = receive(&mut watch).expect("an event");
        assert_eq!(code, TEXT);
        let event: Value = serde_json::from_slice(&data).expect("one document");
        assert_eq!(event, json!({ "type": "ADDED", "object": created }));
    }
    send(&mut watch, PING, b"ping");
    assert_eq!(receive(&mut watch), Some((PONG, b"ping".to_vec())));
    let normal_end = Some((CLOSE, 1000u16.to_be_bytes().to_vec()));
    send(&mut watch, CLOSE, &1001u16.to_be_bytes());
    assert_eq!(receive(&mut watch), normal_end);
    assert_eq!(receive(&mut watch), None);

    let mut watch = connect();
    assert_eq!(
        open(&mut watch, "timeoutSeconds=1", apimachinery::protobuf::MEDIA_TYPE).status,
        101
    );
    for _ in 0..3 {
        let (code, data) = receive(&mut watch).expect("an event");
        assert_eq!((code, &data[..7]), (BINARY, &b"\x0a\x05ADDED"[..]));
    }
    assert_eq!(receive(&mut watch), normal_end);

    assert_eq!(open(&mut connect(), "labelSelector=a%20b", "application/json").status, 400);
    assert_eq!(user.send("DELETE", MAPS, &Value::Null).status, 200);
}

#[test]
fn watch_over_websocket_sends_each_event_as_a_message() {
    let (_program, connect) = start_program("websocket");
    check(connect);
}

/// Kubernetes 1.34 lacks this check.
#[test]
fn session_over_websocket_needs_the_verb_create() {
    let (_program, connect) = start_program("sessions");
    let roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/role";
    let (meta, rule) = (
        json!({ "name": "a" }),
        json!({ "verbs": ["get"], "apiGroups": [""], "resources": ["*"] }),
    );
    let (role, ann) =
        (json!({ "kind": "Role", "name": "a" }), json!({ "kind": "User", "name": "ann" }));
    connect().send("POST", &format!("{roles}s"), &json!({ "metadata": meta, "rules": [rule] }));
    let binding = json!({ "metadata": meta, "roleRef": role, "subjects": [ann] });
    connect().send("POST", &format!("{roles}bindings"), &binding);
    let mut ann = connect().impersonating("ann", &[]);
    for (part, status) in [("log", 404), ("exec", 403), ("attach", 403), ("portforward", 403)] {
        let answer = ann.get(&format!("/api/v1/namespaces/default/pods/none/{part}"));
        assert_eq!(answer.status, status, "{}", answer.body);
    }
}
