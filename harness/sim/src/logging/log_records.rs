//! Treats records of the `log` crate like the user's `tracing` events.

use std::sync::LazyLock;

use tracing::Level;

use super::logs;
use super::recorder::Fields;
use crate::thread::entropy;
use crate::thread::handoff::on_run_thread;

struct Logger;

/// Returns false if the process already has another logger.
pub(crate) fn install() -> bool {
    static IS_INSTALLED: LazyLock<bool> = LazyLock::new(|| {
        let printed = logs::printed_level().into_level().and_then(|it| it.as_str().parse().ok());
        let level = printed.unwrap_or(log::LevelFilter::Off).max(log::LevelFilter::Info);
        log::set_logger(&Logger).map(|()| log::set_max_level(level)).is_ok()
    });
    *IS_INSTALLED
}

impl log::Log for Logger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        entropy::is_armed()
    }

    fn log(&self, record: &log::Record<'_>) {
        if self.enabled(record.metadata()) {
            let level = record.level().as_str().parse().unwrap_or(Level::TRACE);
            let fields = Fields { message: record.args().to_string(), ..Fields::default() };
            on_run_thread(|| logs::record(record.target(), &level, fields));
        }
    }

    fn flush(&self) {}
}
