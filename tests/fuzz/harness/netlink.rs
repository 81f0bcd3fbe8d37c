//! Requests of netlink get answers that are whole messages, and no requests themselves.

#![no_main]

#[allow(dead_code, reason = "the target needs only the answers")]
#[path = "../../../harness/vtime/src/sockets/devices/netlink.rs"]
mod netlink;

libfuzzer_sys::fuzz_target!(|requests: &[u8]| {
    let answer = |bytes| netlink::answer(bytes, 0, 1, [10, 0, 0, 1].into());
    let all = answer(requests);
    let mut rest = &all[..];
    while let Some(length) = rest.first_chunk() {
        rest = &rest[u32::from_le_bytes(*length) as usize..];
    }
    assert!(rest.is_empty() && answer(&all).is_empty());
});
