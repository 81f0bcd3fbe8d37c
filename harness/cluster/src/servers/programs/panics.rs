//! Reads the message of a panic from what Rust's default hook prints.

/// The most lines of a message.
const LINES_MAX: usize = 10;

/// The first panic of a program.
#[derive(Default)]
pub(super) struct Panic {
    location: Option<String>,
    lines: Vec<String>,
    is_complete: bool,
    pub is_in_main_thread: bool,
}

impl Panic {
    pub fn read(&mut self, line: &str) {
        if self.location.is_none() {
            self.location = location(line).map(str::to_owned);
            self.is_in_main_thread = line.starts_with("thread 'main'");
            return;
        }
        let is_end = ["note: ", "stack backtrace:"].iter().any(|start| line.starts_with(start));
        self.is_complete |= is_end || line.is_empty() || self.lines.len() == LINES_MAX;
        if !self.is_complete {
            self.lines.push(line.to_owned());
        }
    }

    pub fn has_begun(&self) -> bool {
        self.location.is_some()
    }

    pub fn message(&self) -> Option<String> {
        Some(format!("{} ({})", self.lines.join("\n"), self.location.as_ref()?))
    }
}

/// Reads a line such as `thread 'main' (7) panicked at src/main.rs:2:5:`.
fn location(line: &str) -> Option<&str> {
    let (_, location) = line.strip_prefix("thread '")?.split_once(" panicked at ")?;
    let location = location.strip_suffix(':')?;
    let mut numbers = location.rsplitn(3, ':').take(2);
    numbers.all(|number| number.parse::<u32>().is_ok()).then_some(location)
}

#[test]
fn only_the_default_hook_gives_a_message() {
    let message = |output: &str| {
        let mut panic = Panic::default();
        output.lines().for_each(|line| panic.read(line));
        panic.message()
    };
    let output = "up\nthread 'a b' (7) panicked at a.rs:2:5:\nleft\nright\nnote: run with\nlater";
    assert_eq!(message(output).as_deref(), Some("left\nright (a.rs:2:5)"));
    for other in ["a peer's thread 'a' panicked at a.rs:2:5:", "thread 'a' panicked at noon:"] {
        assert_eq!(message(other), None);
    }
}
