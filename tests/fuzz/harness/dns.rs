//! A query of DNS is ignored, or gets an answer of the allowed size that is no query itself.

#![no_main]

#[allow(dead_code, reason = "the target needs only the answers")]
#[path = "../../../harness/vtime/src/sockets/dns/message.rs"]
mod message;

use message::{DATAGRAM_MAX, Record, answer};

fn resolve(name: &str) -> Option<Vec<Record>> {
    Some(match name.len() % 5 {
        0 => Vec::new(),
        1 => vec![Record::Alias(format!("a{name}"))],
        2 => vec![Record::Service { port: 80, target: name.to_owned() }; 3],
        3 => vec![Record::Address([10, 0, 0, 1].into()); name.len()],
        _ => return None,
    })
}

libfuzzer_sys::fuzz_target!(|query: &[u8]| {
    let Some(reply) = answer(query, DATAGRAM_MAX, &resolve) else { return };
    assert!(reply.len() <= DATAGRAM_MAX);
    assert_eq!(reply[..2], query[..2]);
    assert_eq!(answer(&reply, DATAGRAM_MAX, &resolve), None);
});
