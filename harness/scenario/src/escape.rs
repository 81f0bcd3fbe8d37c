//! Escapes text for a shell and for a terminal. `harness-report` has the functions for markup.

pub use harness_env::shell::quote as shell;

/// Returns `text` as one line that a terminal only displays. Tabs and line breaks become spaces,
/// and each other control character a visible one: `␛` for ESC.
pub fn terminal(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() && c.is_whitespace() { ' ' } else { visible(c) })
        .collect()
}

/// Replaces a character that controls a display, or that XML forbids, by a visible one.
pub fn visible(c: char) -> char {
    match c {
        '\0'..='\x1f' => char::from_u32(0x2400 + u32::from(c)).expect("a control picture"),
        '\x7f' => '␡',
        // C1 controls, overrides of the direction of text, and non-characters.
        '\u{80}'..='\u{9f}'
        | '\u{202a}'..='\u{202e}'
        | '\u{2066}'..='\u{2069}'
        | '\u{fffe}'
        | '\u{ffff}' => char::REPLACEMENT_CHARACTER,
        _ => c,
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use proptest::prelude::*;

    use super::*;

    /// Returns the arguments that `sh` makes of `words`.
    fn split_by_sh(words: &str) -> Vec<String> {
        let output = Command::new("sh")
            .current_dir(std::env::temp_dir())
            .args(["-c", &format!("printf '%s\\0' {words}")])
            .output();
        let text = String::from_utf8(output.expect("sh runs").stdout).expect("UTF-8");
        text.split_terminator('\0').map(str::to_owned).collect()
    }

    proptest! {
        #[test]
        fn sh_reads_each_escaped_word_as_it_was(
            // No letters, so that a word without quotes cannot be a command.
            words in prop::collection::vec("[\t\n\r\x1b -@\\[-`{-~é\u{a0}]{0,8}", 1..20),
        ) {
            let escaped: Vec<String> = words.iter().map(|word| shell(word)).collect();
            prop_assert_eq!(split_by_sh(&escaped.join(" ")), words);
        }
    }

    #[test]
    fn sh_reads_a_level_with_spaces_as_one_setting() {
        let scenario = crate::find("gce-2016").expect("a built-in scenario");
        let mut settings = scenario.defaults();
        settings.set(&scenario, "nodes=node-1 to node-4").expect("a level");
        let arguments = split_by_sh(&settings.to_arguments(&scenario));
        assert_eq!(arguments, ["--set", "nodes=node-1 to node-4"]);
    }
}
