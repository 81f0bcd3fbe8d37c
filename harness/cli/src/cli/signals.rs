//! Lets a command save its results when `SIGINT`, `SIGTERM` or `SIGHUP` ends it.

use std::io;

use harness_sim::fork;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The installed handlers.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hangup: Option<Signal>,
}

/// A signal that has arrived.
pub struct Received {
    pub name: &'static str,
    kind: SignalKind,
}

impl Signals {
    pub async fn next(&mut self) -> Received {
        let (name, kind) = tokio::select! {
            _ = self.interrupt.recv() => ("SIGINT", SignalKind::interrupt()),
            _ = self.terminate.recv() => ("SIGTERM", SignalKind::terminate()),
            Some(()) = async { self.hangup.as_mut()?.recv().await } => ("SIGHUP", SignalKind::hangup()),
        };
        Received { name, kind }
    }
}

impl Received {
    /// Ends the process with the status that a shell reports for this signal.
    pub fn exit(self) -> ! {
        super::output::report_deferred();
        std::process::exit(128 + self.kind.as_raw_value())
    }
}

/// Installs the handlers, and runs `watcher` on its own thread. It must hold [`fork::AWAKE`] except while it waits.
pub fn watch(watcher: impl AsyncFnOnce(Signals) + Send + 'static) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let listen = |kind| runtime.block_on(async { signal(kind) });
    let signals = Signals {
        interrupt: listen(SignalKind::interrupt())?,
        terminate: listen(SignalKind::terminate())?,
        // A handler would undo `nohup`.
        hangup: Some(SignalKind::hangup()).filter(|it| !is_ignored(*it)).map(listen).transpose()?,
    };
    let thread = std::thread::Builder::new().name(fork::BYSTANDER.into());
    thread.spawn(move || runtime.block_on(watcher(signals))).map(drop)
}

/// Returns whether this process ignores a signal. If that is unknown, the signal is best left alone too.
fn is_ignored(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|it| u64::from_str_radix(it.trim(), 16).ok());
    mask.is_none_or(|mask| mask & (1 << (kind.as_raw_value() - 1)) != 0)
}
