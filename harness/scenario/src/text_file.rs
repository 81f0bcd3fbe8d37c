//! Reads a text file that a user wrote, as editors save it.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use apimachinery::manifest::decode;
pub(crate) use apimachinery::manifest::normalize;

/// The largest file, in bytes.
pub const TEXT_BYTES_MAX: usize = 16 << 20;

/// Returns the text of a file in UTF-8 or UTF-16, without a byte order mark and with `\n` at the
/// end of each line.
///
/// # Errors
/// The file cannot be read, is larger than [`TEXT_BYTES_MAX`], or has another encoding.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(TEXT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > TEXT_BYTES_MAX {
        let message = format!("it is larger than the limit of {} MiB", TEXT_BYTES_MAX >> 20);
        return Err(io::Error::new(ErrorKind::FileTooLarge, message));
    }
    decode(bytes).map_err(|wrong| io::Error::new(ErrorKind::InvalidData, wrong))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_above_the_limit_is_refused() {
        let path = std::env::temp_dir().join(format!("anatomy-large-{}", std::process::id()));
        File::create(&path).and_then(|file| file.set_len(1 << 32)).expect("a sparse file");
        let error = read_text(&path).expect_err("a file of 4 GiB");
        std::fs::remove_file(&path).expect("the file");
        assert_eq!(error.to_string(), "it is larger than the limit of 16 MiB");
    }
}
