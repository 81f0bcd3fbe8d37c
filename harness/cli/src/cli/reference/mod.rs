//! Generates the reference tables of the manual, and fails if a page is stale.
//!
//! A table stands between the lines `<!-- generated: KIND WORDS -->` and `<!-- end -->`:
//!
//! * `keys TABLE [KEY…]`, where a table is a path such as `scenario.workload.journey`, `webhook` or `test.check`
//! * `actions NAME…`, `faults NAME…` (of operator tests) and `checks`
//!
//! Each key, action and fault has to be in some table, except the keys of `[search]`.

mod definitions;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const BEGIN: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";
const UPDATE: &str = "ANATOMY_UPDATE_MANUAL";

/// Returns a table in Markdown.
fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let row = |cells: Vec<String>| {
        let cells = cells
            .iter()
            .map(|cell| format!(" {} |", cell.replace('|', "\\|")).replace("  |", " |"));
        format!("|{}\n", cells.collect::<String>())
    };
    let line = format!("|{}\n", "---|".repeat(head.len()));
    row(head.iter().map(ToString::to_string).collect())
        + &line
        + &rows.into_iter().map(row).collect::<String>()
}

fn pages(folder: &Path) -> Vec<PathBuf> {
    let paths = folder.read_dir().expect("a folder").map(|entry| entry.expect("an entry").path());
    let all = paths.flat_map(|path| if path.is_dir() { pages(&path) } else { vec![path] });
    all.filter(|path| path.extension().is_some_and(|ending| ending == "md")).collect()
}

/// Rewrites links that start in `docs/` so that they start in the directory of `page`.
fn relative_links(text: &str, page: &Path) -> String {
    let up = "../".repeat(page.components().count() - 1);
    let directory = page.parent().expect("a directory").display();
    text.replace(&format!("]({}#", page.display()), "](#")
        .replace("](", &format!("]({up}"))
        .replace(&format!("]({up}#"), "](#")
        .replace(&format!("]({up}https:"), "](https:")
        .replace(&format!("]({up}{directory}/"), "](")
}

/// Returns a page with new tables, and removes their items from `missing`.
fn regenerate(page: &str, name: &Path, missing: &mut BTreeSet<String>) -> String {
    let mut parts = page.split(BEGIN);
    let mut new = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (request, rest) = part.split_once(" -->").expect("the end of the comment");
        let (_, after) = rest.split_once(END).expect(END);
        let words = Vec::from_iter(request.split_whitespace());
        let text = match words[..] {
            ["checks"] => definitions::checks(),
            ["keys", path, ref names @ ..] => definitions::keys(path, names, missing),
            ["actions", ref names @ ..] => definitions::actions(names, missing),
            ["faults", ref names @ ..] => definitions::faults(names, missing),
            _ => panic!("{}: there is no table `{request}`", name.display()),
        };
        missing.remove(&words.join(" "));
        let text = relative_links(&text, name);
        new += &format!("{BEGIN}{request} -->\n\n{text}\n{END}{after}");
    }
    new
}

#[test]
fn tables_of_the_manual_equal_their_definitions() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    let whole = ["checks".to_owned()];
    let mut missing = BTreeSet::from_iter(definitions::all().into_iter().chain(whole));
    let mut stale = Vec::new();
    for path in pages(&docs) {
        let (old, name) = (
            std::fs::read_to_string(&path).expect("a page"),
            path.strip_prefix(&docs).expect("a path"),
        );
        match regenerate(&old, name, &mut missing) {
            new if new == old => {}
            new if std::env::var_os(UPDATE).is_some() => {
                std::fs::write(&path, new).expect("a page")
            }
            _ => stale.push(name.to_owned()),
        }
    }
    assert!(missing.is_empty(), "no `{BEGIN}… -->` in docs/ has these: {missing:?}");
    assert!(
        stale.is_empty(),
        "{stale:?} are stale; run `{UPDATE}=1 cargo test -p anatomy-lab --lib reference -- --include-ignored`"
    );
}

#[test]
fn edited_table_is_restored_and_the_prose_stays() {
    let page =
        |table: &str| format!("Before.\n\n{BEGIN}actions heal -->\n\n{table}\n{END}\n\nAfter.\n");
    let mut missing = BTreeSet::from(["actions heal", "actions kill"].map(str::to_owned));
    let table = "| `action` | arguments | effect |\n|---|---|---|\n\
                 | `heal` | | Ends all faults and powers all machines on. |\n";
    assert_eq!(regenerate(&page("| old |\n"), Path::new("a.md"), &mut missing), page(table));
    assert_eq!(Vec::from_iter(missing), ["actions kill"]);
}
