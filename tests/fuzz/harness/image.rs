//! The manifests of a saved image lead to one image, or are refused with a message.

#![no_main]

use std::io;

use serde_json::Value;

/// `index` expects this macro from its parent module.
macro_rules! refuse {
    ($($text:tt)*) => { return Err(io::Error::other(format!($($text)*))) };
}

#[allow(dead_code, reason = "the target reads no layer")]
#[path = "../../../harness/programs/src/image/archive/index.rs"]
mod index;

/// An object whose keys are the paths of an archive.
struct Files(Value);

impl index::Source for Files {
    fn has(&self, path: &str) -> bool {
        self.0.get(path).is_some()
    }

    fn read(&self, part: &index::Part) -> io::Result<Value> {
        self.0.get(&part.path).cloned().ok_or(io::ErrorKind::NotFound.into())
    }
}

libfuzzer_sys::fuzz_target!(|text: &[u8]| {
    let Ok(files) = serde_json::from_slice(text).map(Files) else { return };
    for name in [None, Some("1")] {
        assert!(index::find(&files, name).err().is_none_or(|why| !why.to_string().is_empty()));
    }
});
