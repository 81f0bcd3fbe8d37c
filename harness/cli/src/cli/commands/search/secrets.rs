//! Collects the secrets that the command knows before its first run.

use std::path::Path;

use anatomy::sim::command::Secrets;

use super::args::Settings;

/// Returns those of this process's variables, of the settings, and of the files `.env`, which a service reads itself.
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
    for (name, value) in text.lines().filter_map(|line| line.split_once('=')) {
        let name = name.split_whitespace().last().unwrap_or_default();
        for value in [value, value.split(" #").next().unwrap_or_default()] {
            secrets.learn_variable(name, value.trim().trim_matches(['"', '\'']));
        }
    }
}

#[test]
fn file_of_variables_has_quotes_comments_and_exports() {
    let mut secrets = Secrets::default();
    let text = "export API_KEY = \"hunter1\" # old\r\nDB_PASS='hunter #2'\nURL=redis://:hunter3@a\nNAME=hunter4";
    learn_file(&mut secrets, text);
    assert_eq!(secrets.mask("hunter1, hunter #2, hunter3, hunter4"), "***, ***, ***, hunter4");
}
