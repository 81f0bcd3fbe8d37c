//! Follows the manual as a reader does: saves its files, runs its commands and compares their output.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use test_support::manual as pages;

use crate::real_programs::can_run_python;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

fn page(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(Path::new(ROOT).join(path)).expect("a page")
}

/// Runs a command that begins with `anatomy` and must succeed, and returns its output.
fn run(folder: &Path, line: &str) -> String {
    let arguments = line.strip_prefix("anatomy ").expect("a command").split_whitespace();
    let mut command = Command::new(env!("CARGO_BIN_EXE_anatomy"));
    command.args(arguments).current_dir(folder).env_clear().env("ANATOMY_STATE", folder);
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn follow(page: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    std::os::unix::fs::symlink(format!("{ROOT}/docs"), folder.path().join("docs")).expect("a link");
    for block in pages::blocks(page) {
        if let Some((_, name)) = block.prose.rsplit_once("<!-- file: ") {
            let path = folder.path().join(name.trim_end_matches(" -->\n"));
            std::fs::write(path, block.text).expect("a file");
        }
    }
    pages::follow(page, |line| run(folder.path(), line));
}

#[test]
#[ignore = "slow"]
fn commands_of_the_tutorial_print_what_it_shows() {
    follow(&page("docs/outages/tutorial.md"));
}

#[test]
#[ignore = "slow"]
fn first_tutorial_leads_to_a_finding_a_fix_and_a_regression_test() {
    if !can_run_python() || !["psql", "docker-compose"].into_iter().all(test_support::requires) {
        return;
    }
    let (page, folder) = (page("docs/tutorial.md"), tempfile::tempdir().expect("a folder"));
    let anatomy = Path::new(env!("CARGO_BIN_EXE_anatomy")).parent().expect("a directory");
    // Debian's Python has psycopg2.
    let path = format!("{}:/usr/bin:{}", anatomy.display(), std::env::var("PATH").expect("a PATH"));
    let run = |line: &str, status: i32| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{line} 2>&1")]).current_dir(&folder).env("PATH", &path);
        let output = shell.env("ANATOMY_STATE", folder.path().join("state")).output().expect("sh");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(status), "{line}\n{text}");
        text
    };
    let mut with_bug = None;
    for block in pages::blocks(&page) {
        let marked = |mark: &str| {
            Some(folder.path().join(block.prose.rsplit_once(mark)?.1.trim_end_matches(" -->\n")))
        };
        if let Some(file) = marked("<!-- file: ") {
            std::fs::write(file, block.text).expect("a file");
        } else if let Some(file) = marked("<!-- edit: ") {
            let (old, new) = block.text[1..].trim_end().split_once("\n+").expect("two lines");
            let text = std::fs::read_to_string(&file).expect("a file");
            std::fs::write(&file, text.replace(old, new)).expect("a file");
            with_bug = Some((file, text));
        } else if block.language == "console" {
            let (line, shown) = block.text["$ ".len()..].split_once('\n').expect("a command");
            let printed = run(line, with_bug.is_none().into());
            assert!(pages::shows(shown, &printed), "{line} prints\n{printed}");
        }
    }
    let (file, text) = with_bug.expect("the page has a fix");
    std::fs::write(file, text).expect("a file");
    assert!(run("anatomy search --schedules 0", 1).contains("'10' != '9'"));
}

#[test]
fn readme_quotes_the_command_and_the_report_of_the_first_tutorial() {
    let (readme, tutorial) = (page("README.md"), page("docs/tutorial.md"));
    let first = |page| pages::blocks(page).into_iter().find(|it| it.language == "console");
    let [quoted, whole] = [&readme, &tutorial].map(|it| first(it).expect("a command").text);
    assert!(pages::shows(quoted, whole), "{quoted}");
}

/// Returns the help of each command by its name.
fn helps() -> BTreeMap<String, String> {
    let help = |name: &str| run(Path::new(ROOT), &format!("anatomy help {name}"));
    let commands = |help: &str| {
        let list = help.split_once("\nOptions:").map_or("", |(list, _)| list);
        let list = list.split_once("\nArguments:").map_or(list, |(list, _)| list);
        let rows = list.lines().filter_map(|row| row.strip_prefix("  ")?.split(' ').next());
        Vec::from_iter(rows.filter(|name| !["", "help"].contains(name)).map(str::to_owned))
    };
    let with_subcommands = |name: String| {
        let mut text = help(&name);
        text.extend(commands(&text).iter().map(|sub| help(&format!("{name} {sub}"))));
        (name, text)
    };
    commands(&help("")).into_iter().map(with_subcommands).collect()
}

/// Returns the lines of code on a page, and the code in its prose.
fn code(page: &str) -> Vec<String> {
    let page = page.replace("\\\n", " ").replace("cargo run --release -- ", "anatomy ");
    let lines = pages::blocks(&page).into_iter().flat_map(|block| block.text.lines());
    let spans = page.split("```").step_by(2).flat_map(|prose| prose.split('`').skip(1).step_by(2));
    lines.chain(spans).map(str::to_owned).collect()
}

#[test]
fn commands_in_the_manual_have_only_their_own_flags() {
    let docs = Path::new(ROOT).join("docs");
    let below = docs.read_dir().expect("a directory").map(|it| it.expect("an entry").path());
    let directories = below.filter(|path| path.is_dir()).chain([docs, ROOT.into()]);
    let entries = directories.flat_map(|path| path.read_dir().expect("a directory"));
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let (helps, mut checked) = (helps(), 0);
    for path in paths.filter(|path| path.extension().is_some_and(|ending| ending == "md")) {
        // The shell has a command `export` too.
        let sets_variable = |code: &str| {
            code.strip_prefix("export ").is_some_and(|rest| rest.starts_with(char::is_uppercase))
        };
        for code in code(&page(&path)).into_iter().filter(|code| !sets_variable(code)) {
            let command = code.split_once("anatomy ").map_or(&*code, |(_, rest)| rest);
            let Some(help) = command.split(' ').next().and_then(|name| helps.get(name)) else {
                continue;
            };
            // The flags of other programs are quoted, or follow `--`.
            let own = command.split_once(" -- ").map_or(command, |(own, _)| own);
            let own: String = own.split('\'').step_by(2).collect();
            assert_eq!(pages::unknown_flags(&own, help), [""; 0], "{}: {code}", path.display());
            checked += pages::flags(&own).count();
        }
    }
    assert!(checked > 100, "{checked}");
}

#[test]
fn flags_on_the_pages_of_the_program_exist() {
    let foreign_flags = " --cfg --kube-api-qps --kube-api-burst --security-opt --cap-add --mem-per-cpu --time --partition";
    let help = helps().into_values().collect::<String>() + foreign_flags;
    for name in [
        "commands",
        "contributors/how-anatomy-is-tested",
        "operators/command",
        "operators/tutorial",
        "outages/analyses",
        "outages/scenarios",
        "outages/verdict",
        "real-programs/reference",
        "real-programs/tutorial",
    ] {
        for code in
            code(&page(format!("docs/{name}.md"))).iter().filter(|code| code.starts_with("--"))
        {
            let own: String = code.split('\'').step_by(2).collect();
            assert_eq!(pages::unknown_flags(&own, &help), [""; 0], "{name}.md: {code}");
        }
    }
}
