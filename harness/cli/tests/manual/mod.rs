//! Follows the tutorial as a reader does: saves its files, runs its commands and compares their output.

use std::path::Path;
use std::process::Command;

const TUTORIAL: &str = include_str!("../../../../docs/explaining-outages.md");

/// Whether `text` is `pattern`, in which `…` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    let rest = rest.trim_start_matches('\n');
    (0..=text.len()).filter_map(|from| text.get(from..)).any(|end| matches(rest, end))
}

#[test]
fn ellipsis_stands_for_any_text_and_nothing_else_is_left_out() {
    assert!(matches("a\n…\nd\n…\n", "a\nb\nc\nd\n"));
    assert!(!matches("a\n…\nc\n", "a\nb\nc\nd\n") && !matches("b\n…\n", "a\nb\n"));
}

#[test]
fn commands_of_the_tutorial_print_what_it_shows() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("tutorial");
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).expect("a folder");
    let (parts, mut commands) = (Vec::from_iter(TUTORIAL.split("```")), 0);
    for [prose, block] in parts.as_chunks().0 {
        let (language, text) = block.split_once('\n').expect("a block has lines");
        if let Some((_, name)) = prose.rsplit_once("<!-- file: ") {
            std::fs::write(folder.join(name.trim_end_matches(" -->\n")), text).expect("a file");
        } else if language == "console" {
            let (line, shown) = text.split_once('\n').expect("a command");
            let arguments = line.strip_prefix("$ anatomy ").expect("a command").split(' ');
            let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
            command.args(arguments).current_dir(&folder).env_clear().env("ANATOMY_STATE", &folder);
            let output = command.output().expect("the program starts");
            assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
            let printed = String::from_utf8_lossy(&output.stdout);
            assert!(matches(shown, &printed), "{line} prints\n{printed}");
            commands += 1;
        }
    }
    assert_eq!(commands, TUTORIAL.matches("\n$ ").count());
}
