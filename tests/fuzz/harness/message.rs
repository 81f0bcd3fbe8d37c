//! Any traffic gives short lines of text, or none.

#![no_main]

#[expect(dead_code, unused_imports, reason = "the target needs only the decoder")]
#[path = "../../../harness/cluster/src/model/message/mod.rs"]
mod message;

use message::{Decoder, Secrets, Sender};

const STARTS: [&[u8]; 3] =
    [b"\0\0\0\x10\0\x03\0\0user\0a\0\0", b"*1\r\n$4\r\nPING\r\n", b"GET / HTTP/1.1\r\n\r\n"];

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    for start in STARTS {
        let mut decoder = Decoder::default();
        decoder.decode(Sender::Client, start).expect("it knows the protocol");
        let senders = [Sender::Server, Sender::Client].into_iter().cycle();
        for (write, sender) in bytes.split(|byte| *byte == b'@').zip(senders) {
            let decoded = decoder.decode(sender, write);
            decoder.turn(decoded.as_ref(), write);
            let text = decoded.unwrap_or_default().text;
            assert!(text.chars().count() <= 201 && !text.contains(char::is_control));
        }
    }
    let (text, mut secrets) = (String::from_utf8_lossy(bytes), Secrets::default());
    let words = Vec::from_iter(text.split('@').map(str::to_owned));
    secrets.learn_command(&words);
    secrets.learn_text(&text);
    assert_eq!(secrets.mask_command(&words).len(), words.len());
});
