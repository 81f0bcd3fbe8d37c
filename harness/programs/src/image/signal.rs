//! The names of signals in the `StopSignal` of an image.

use harness_vtime::signal_name;

pub(crate) const TERMINATE: i32 = 15;
const ALIASES: [(&str, &str); 3] = [("IOT", "ABRT"), ("CLD", "CHLD"), ("POLL", "IO")];
const REAL_TIME_MIN: i32 = 34;
const REAL_TIME_MAX: i32 = 64;

/// Returns the number for a text such as `SIGQUIT`, `quit`, `3` or `SIGRTMIN+3`.
pub fn parse(text: &str) -> Option<i32> {
    let name = text.to_uppercase();
    let name = name.trim_prefix("SIG");
    let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |it| it.1);
    let real_time = |prefix, base: i32| {
        let offset = name.strip_prefix(prefix)?;
        base.checked_add(if offset.is_empty() { 0 } else { offset.parse().ok()? })
    };
    let number = (1..32).find(|it| signal_name(*it) == Some(name));
    let number = number.or(real_time("RTMIN", REAL_TIME_MIN)).or(real_time("RTMAX", REAL_TIME_MAX));
    number.or(text.parse().ok()).filter(|it| matches!(it, 1..32 | REAL_TIME_MIN..=REAL_TIME_MAX))
}

#[test]
fn signal_has_a_name_or_a_number() {
    let known =
        ["SIGQUIT", "int", "28", "SIGWINCH", "SYS", "SIGPOLL", "SIGRTMIN+3", "RTMAX-1", "SIGRTMAX"];
    assert_eq!(known.map(parse), [3, 2, 28, 28, 31, 29, 37, 63, 64].map(Some));
    assert_eq!(["", "0", "65", "SIG3", "SIGNONE", "RTMAX+1"].map(parse), [None; 6]);
}
