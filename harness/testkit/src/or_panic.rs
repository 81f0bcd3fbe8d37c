//! Reports a wrong argument of a test at the user's line.

use std::fmt::Display;

/// As `unwrap`, with the text of the error as the whole message.
pub(crate) trait OrPanic<T> {
    fn or_panic(self) -> T;
}

impl<T, E: Display> OrPanic<T> for Result<T, E> {
    #[track_caller]
    fn or_panic(self) -> T {
        // A closure would report its own line.
        match self {
            Ok(value) => value,
            Err(error) => panic!("{error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[should_panic = "kil"]
    fn wrong_name_of_a_fault_panics() {
        crate::executable("true").replay("kil@GET pods");
    }

    #[test]
    fn panic_names_the_file_of_the_caller() {
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--nocapture", "wrong_name_of_a_fault_panics"])
            .output()
            .unwrap();
        let messages = String::from_utf8_lossy(&output.stderr);
        assert!(messages.contains(concat!("panicked at ", file!())), "{messages}");
    }
}
