//! The gateway neither loses nor changes a byte of an HTTP message, wherever the writes end.

#![no_main]

#[expect(dead_code, reason = "the target needs only the framing")]
#[path = "../../../harness/cluster/src/servers/programs/gateway/framing.rs"]
mod framing;

use bytes::BytesMut;
use framing::Message;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let starts: [fn(&mut BytesMut) -> Option<Message>; 2] =
        [Message::request, |input| Message::response(input, "GET")];
    for (start, size) in starts.into_iter().flat_map(|it| [(it, 1), (it, 7), (it, usize::MAX)]) {
        let (mut input, mut message) = (BytesMut::new(), None);
        for write in bytes.chunks(size) {
            input.extend_from_slice(write);
            message = message.or_else(|| start(&mut input));
            message.iter_mut().for_each(|it| it.feed(&mut input));
        }
        assert_eq!([&message.unwrap_or_default().bytes[..], &input].concat(), bytes);
    }
});
