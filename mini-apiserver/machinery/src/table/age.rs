//! Times as ages, for example `5m30s`.

use serde_json::Value;

/// Returns the time between two moments as kubectl prints it (apimachinery `duration.HumanDuration`).
pub fn duration(seconds: i64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    let pair = |whole: i64, unit: &str, rest: i64, smaller: &str| match rest {
        0 => format!("{whole}{unit}"),
        rest => format!("{whole}{unit}{rest}{smaller}"),
    };
    match () {
        () if seconds < -1 => "<invalid>".to_string(),
        () if seconds < 0 => "0s".to_string(),
        () if seconds < 120 => format!("{seconds}s"),
        () if minutes < 10 => pair(minutes, "m", seconds % 60, "s"),
        () if minutes < 180 => format!("{minutes}m"),
        () if hours < 8 => pair(hours, "h", minutes % 60, "m"),
        () if hours < 48 => format!("{hours}h"),
        () if days < 8 => pair(days, "d", hours % 24, "h"),
        () if days < 730 => format!("{days}d"),
        () if days < 2920 => pair(days / 365, "y", days % 365, "d"),
        () => format!("{}y", days / 365),
    }
}

/// Returns a time of the API in Unix seconds.
pub fn seconds(time: &Value) -> Option<i64> {
    time.as_str()?.parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_second)
}

/// Returns the age of a time of the API.
pub fn since(time: &Value, now: i64) -> Value {
    match seconds(time) {
        Some(time) => duration(now - time).into(),
        None => "<unknown>".into(),
    }
}

#[test]
fn duration_has_at_most_two_units() {
    for (seconds, expected) in [
        (0, "0s"),
        (119, "119s"),
        (120, "2m"),
        (330, "5m30s"),
        (7200, "120m"),
        (4 * 3600 + 60, "4h1m"),
        (40 * 3600, "40h"),
        (3 * 86_400 + 3600, "3d1h"),
        (100 * 86_400, "100d"),
        (800 * 86_400, "2y70d"),
        (-5, "<invalid>"),
    ] {
        assert_eq!(duration(seconds), expected);
    }
}
