//! The signals, messages and files of the process.

use std::path::Path;

/// Resolves at SIGTERM or Ctrl-C.
pub async fn stopped() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

/// Prints a warning.
pub fn warn(message: &str) {
    eprintln!("mini-apiserver: warning: {message}");
}

/// Allows as many open files as the system does, like programs in Go, and returns their number.
pub fn raise_files_limit() -> u64 {
    rlimit::increase_nofile_limit(u64::MAX).unwrap_or(1024)
}

/// Reads the text file of a flag and passes it to `parse`. Errors name both.
pub fn read<T>(
    flag: &str,
    file: &Path,
    parse: impl FnOnce(String) -> Result<T, String>,
) -> Result<T, String> {
    let bytes = std::fs::read(file).map_err(|error| error.to_string());
    let text = bytes.and_then(|bytes| {
        let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        text.ok_or_else(|| "expected UTF-8 text, found UTF-16, DER or another encoding".into())
    });
    text.and_then(parse).map_err(|why| format!("--{flag} {}: {why}", file.display()))
}
