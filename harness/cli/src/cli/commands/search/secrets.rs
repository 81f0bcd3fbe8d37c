//! Collects the secrets that the command knows before its first run.

use std::path::Path;

use anatomy::sim::command::Secrets;

use super::args::Settings;

/// Returns the secrets in the environment, in the settings, and in the `.env` files, which a service may read itself.
pub fn collect(settings: &Settings) -> Secrets {
    let mut secrets = Secrets::default();
    for (name, value) in std::env::vars_os() {
        secrets.learn_variable(&name.to_string_lossy(), &value.to_string_lossy());
    }
    for variable in &settings.env {
        secrets.learn_variable(&variable.name, &variable.value);
    }
    secrets.learn_command(&settings.options());
    secrets.learn_command(&settings.command);
    let project =
        settings.compose.as_deref().and_then(|it| if it.is_dir() { Some(it) } else { it.parent() });
    let entries =
        [Path::new(".")].into_iter().chain(project).flat_map(Path::read_dir).flatten().flatten();
    for entry in entries.filter(|it| it.file_name().as_encoded_bytes().starts_with(b".env")) {
        // A password manager can put a pipe there, which only its first reader gets.
        let text = entry
            .path()
            .is_file()
            .then(|| harness_scenario::read_text(entry.path()).ok())
            .flatten();
        learn_file(&mut secrets, &text.unwrap_or_default());
    }
    secrets
}

/// Each language has its own dialect of such a file, so this takes each way to read a line.
fn learn_file(secrets: &mut Secrets, text: &str) {
    for (at, _) in text.match_indices('=') {
        let start = text[..at].rsplit('\n').next().unwrap_or_default();
        let (name, rest) = (start.split_whitespace().last().unwrap_or_default(), &text[at + 1..]);
        let line = rest.lines().next().unwrap_or_default();
        // A value in quotes can have several lines.
        let quoted =
            ['"', '\''].map(|it| rest.trim_start_matches(' ').strip_prefix(it)?.split(it).next());
        let unquoted = [line, line.split(" #").next().unwrap_or_default()].map(Some);
        for value in quoted.into_iter().chain(unquoted).flatten() {
            secrets.learn_variable(name, value.trim());
        }
    }
}

#[test]
fn file_of_variables_has_quotes_comments_and_exports() {
    let mut secrets = Secrets::default();
    let text = "export API_KEY = \"hunter1\" # old\r\nDB_PASS='hunter #2'\nURL=redis://:hunter3@a\nNAME=hunter4\nA_KEY=\"x\r\nhunter5\r\n\"";
    learn_file(&mut secrets, text);
    assert_eq!(
        secrets.mask("hunter1, hunter #2, hunter3, hunter4, hunter5"),
        "***, ***, ***, hunter4, ***"
    );
}
