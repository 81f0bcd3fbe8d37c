//! Any traffic gives short lines of text, or none, and can take any fault that it allows.

#![no_main]

use harness_wire::{Decoder, Fault, Secrets, Sender};

const STARTS: [&[u8]; 4] = [
    b"\0\0\0\x10\0\x03\0\0user\0a\0\0",
    b"*1\r\n$4\r\nPING\r\n",
    b"GET / HTTP/1.1\r\n\r\n",
    // The preface, empty settings, and the head of a call.
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\
      \0\0\x1a\x01\x04\0\0\0\x01\x83\x04\x04/a/B\x0f\x10\x10application/grpc",
];
const FAULTS: [Fault; 10] = {
    use Fault::*;
    [Cancel, EndSession, Refuse, Replace, GoAway, Exclude, Reset, Cut, HoldStream, HoldWindows]
};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    for start in STARTS {
        let mut decoder = Decoder::default();
        decoder.feed(Sender::Client, start).decoded.expect("it knows the protocol");
        let senders = [Sender::Server, Sender::Client].into_iter().cycle();
        let mut faults = Vec::new();
        for (write, sender) in bytes.split(|byte| *byte == b'@').zip(senders) {
            let reading = decoder.feed(sender, write);
            let text = reading.decoded.unwrap_or_default().text;
            assert!(text.chars().count() <= 201 && !text.contains(char::is_control));
            let fault = FAULTS[write.len() % FAULTS.len()];
            for at in
                reading.events.iter().filter_map(|it| it.opening).filter(|it| it.allows(fault))
            {
                decoder.inject(fault, at, ["client", "server"]);
                faults.push((fault, at));
            }
            decoder.settle();
        }
        faults.into_iter().for_each(|(fault, at)| decoder.release(fault, at));
        decoder.settle();
    }
    let (text, mut secrets) = (String::from_utf8_lossy(bytes), Secrets::default());
    let words = Vec::from_iter(text.split('@').map(str::to_owned));
    secrets.learn_command(&words);
    secrets.learn_text(&text);
    assert_eq!(secrets.mask_command(&words).len(), words.len());
});
