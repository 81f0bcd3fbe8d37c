//! A protobuf body is refused, or becomes an object that can be read back.

#![no_main]

mod common;

use apimachinery::protobuf;

libfuzzer_sys::fuzz_target!(|body: &[u8]| {
    let Ok(envelope) = protobuf::open(body) else { return };
    let Some(resource) = common::find(&envelope.api_version, &envelope.kind) else { return };
    let decode = |raw: &[u8]| protobuf::decode(&resource.schema, &resource.ty, raw);
    let Ok(document) = decode(envelope.raw) else { return };
    // No kind has a field with the number 2047.
    let extended = [envelope.raw, &[0xf8, 0x7f, 1]].concat();
    assert_eq!(decode(&extended).as_ref(), Ok(&document), "an unknown field changes nothing");
    common::create(resource, document);
});
