//! Rules of the repository: its top level, the direction of imports, and what the docs refer to.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use test_support::manual::{shows, unknown_flags};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is in the repository")
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Returns the entries of a folder, without settings of tools and their output.
fn entries(folder: &Path) -> BTreeSet<PathBuf> {
    let all =
        std::fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let all = all.map(|entry| entry.expect("an entry").path());
    all.filter(|path| !name(path).starts_with('.') && name(path) != "target").collect()
}

/// Returns the files below a folder whose names have this ending.
fn files(folder: &Path, ending: &str) -> Vec<PathBuf> {
    let below = |path: PathBuf| match path.is_dir() {
        true => files(&path, ending),
        false => Vec::from_iter(name(&path).ends_with(ending).then_some(path)),
    };
    entries(folder).into_iter().flat_map(below).collect()
}

fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns the folder and the manifest of each package by its name.
fn packages() -> BTreeMap<String, (String, toml::Table)> {
    let workspace: toml::Table = read(&root().join("Cargo.toml")).parse().expect("a manifest");
    let members = workspace["workspace"]["members"].as_array().expect("a list").iter();
    let package = |folder: &str| {
        let manifest: toml::Table =
            read(&root().join(folder).join("Cargo.toml")).parse().expect(folder);
        (
            manifest["package"]["name"].as_str().expect("a name").to_owned(),
            (folder.to_owned(), manifest),
        )
    };
    members.filter_map(|member| member.as_str()).map(package).collect()
}

#[test]
fn top_level_has_the_products_the_harness_the_tests_and_the_docs() {
    // Files are not listed, because commands such as `anatomy new` write theirs to the current folder.
    let has_code = |path: &&PathBuf| path.is_dir() && !files(path, ".rs").is_empty();
    let entries = entries(root());
    let folders: Vec<_> = entries.iter().filter(has_code).map(|path| name(path)).collect();
    assert_eq!(folders, ["harness", "mini-apiserver", "mini-etcd", "mini-mesh", "proto", "tests"]);
}

#[test]
fn each_crate_uses_exactly_the_crates_of_its_row_in_the_map() {
    let (packages, page) = (packages(), read(&root().join("ARCHITECTURE.md")));
    for (name, (folder, manifest)) in packages.iter().filter(|(_, it)| !it.0.starts_with("tests")) {
        let row = page.lines().find(|line| line.starts_with(&format!("| `{folder}` | `{name}` |")));
        let row = row.unwrap_or_else(|| panic!("ARCHITECTURE.md has no row for {folder}"));
        let listed: BTreeSet<_> = quoted(row.rsplit('|').nth(1).unwrap_or_default()).collect();
        let dependencies = manifest.get("dependencies").and_then(|all| all.as_table());
        let used = dependencies.into_iter().flatten().filter_map(|(name, _)| packages.get(name));
        let used = used.map(|(folder, _)| folder.as_str());
        let used = used.filter(|folder| !["harness/env", "harness/features"].contains(folder));
        assert_eq!(BTreeSet::from_iter(used), listed, "{folder}");
    }
}

#[test]
fn published_packages_have_the_licence_and_require_each_other_exactly() {
    let workspace: toml::Table = read(&root().join("Cargo.toml")).parse().expect("a manifest");
    let workspace = &workspace["workspace"];
    let exact = format!("={}", workspace["package"]["version"].as_str().expect("a version"));
    for (name, (folder, _)) in packages().iter().filter(|(_, it)| !it.0.starts_with("tests")) {
        assert_eq!(read(&root().join(folder).join("LICENSE")), read(&root().join("LICENSE")));
        if let Some(dependency) = workspace["dependencies"].get(name) {
            assert_eq!(dependency["version"].as_str(), Some(&*exact), "{name}");
        }
    }
}

#[test]
fn one_sentence_says_what_anatomy_is() {
    let readme = read(&root().join("README.md"));
    assert!(readme.lines().count() <= 150, "the README has to stay short");
    let sentence = readme.lines().nth(2).and_then(|line| line.strip_prefix("anatomy runs"));
    let sentence = sentence.and_then(|it| it.split('.').next()).expect("the first sentence");
    let in_crates = ["cluster", "testkit"]
        .map(|it| ["Cargo.toml", "README.md", "src/lib.rs"].map(|file| format!("{it}/{file}")));
    let in_command = ["cli/Cargo.toml", "cli/src/cli/commands/mod.rs"].map(str::to_owned);
    for file in in_crates.into_iter().flatten().chain(in_command) {
        assert!(read(&root().join("harness").join(&file)).contains(sentence), "{file}");
    }
}

#[test]
fn only_the_crate_for_programs_runs_them() {
    let packages = packages();
    let dependencies = packages["harness-programs"].1["dependencies"].as_table().expect("a table");
    let ours = Vec::from_iter(dependencies.keys().filter(|name| packages.contains_key(*name)));
    assert_eq!(ours, ["harness-env", "harness-sim", "harness-vtime"]);
    for caller in ["cli", "cluster", "containers", "testkit", "world"] {
        for file in files(&root().join("harness").join(caller).join("src"), ".rs") {
            let text = read(&file);
            let calls = ["Launch::new(", "launch.spawn(", "child.advance("];
            assert_eq!(calls.iter().find(|call| text.contains(**call)), None, "{}", file.display());
        }
    }
}

#[test]
fn folder_of_the_world_imports_only_from_those_listed_below_it() {
    assert_layered("harness/world/src/lib.rs", "crate::");
}

#[test]
fn layer_of_the_simulator_imports_only_from_those_listed_below_it() {
    assert_layered("harness/sim/src/lib.rs", "crate::");
}

#[test]
fn layer_of_the_cluster_imports_only_from_those_listed_below_it() {
    assert_layered("harness/cluster/src/lib.rs", "crate::");
}

#[test]
fn driver_and_injector_of_the_search_do_not_import_each_other() {
    assert_layered("harness/cluster/src/search/mod.rs", "crate::search::");
    for file in files(&root().join("harness/cluster/src/search/driver"), ".rs") {
        assert!(!read(&file).contains("search::injector"), "{}", file.display());
    }
}

#[test]
fn operator_directories_import_only_from_those_listed_below_them() {
    assert_layered("harness/testkit/src/operator/mod.rs", "crate::operator::");
}

#[test]
fn search_directories_import_only_from_those_listed_below_them() {
    assert_layered("harness/testkit/src/search/mod.rs", "crate::search::");
}

#[test]
fn layers_of_an_explanation_import_only_earlier_ones() {
    let layers = ["causes", "counterfactual", "story", "experiments", "explain"];
    for (place, layer) in layers[..4].iter().enumerate() {
        for file in files(&root().join("harness/explore/src").join(layer), ".rs") {
            let text = read(&file);
            let used =
                layers[place + 1..].iter().find(|it| text.contains(&format!("crate::{it}::")));
            assert_eq!(used, None, "{}", file.display());
        }
    }
}

/// Asserts that a module's header lists its directories, and that each imports only from later ones.
/// `prefix` is the module's path in imports.
fn assert_layered(module: &str, prefix: &str) {
    let module = root().join(module);
    let (source, header) = (module.parent().expect("a directory"), read(&module));
    let listed = header
        .lines()
        .filter_map(|line| line.strip_prefix("//! * ").or(line.strip_prefix("// * ")));
    let listed = listed.filter_map(|item| quoted(item).next());
    let listed: Vec<&str> = listed.collect();
    let folders = entries(source).into_iter().filter(|path| path.is_dir());
    let folders: BTreeSet<String> = folders.map(|path| name(&path).to_owned()).collect();
    assert_eq!(folders, listed.iter().map(|it| it.to_string()).collect());
    for (place, folder) in listed.iter().enumerate() {
        for file in files(&source.join(folder), ".rs") {
            let text = read(&file);
            // A comment may link to a higher layer.
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            let text = Vec::from_iter(code).join("\n");
            assert!(!text.contains("super::super::"), "{}: use `crate::`", file.display());
            let is_top = file == source.join(folder).join("mod.rs");
            let outside_tests = text.split("mod tests {").next().unwrap_or_default();
            let above = outside_tests.split("super::").skip(1).filter(|_| is_top);
            for path in text.split(prefix).skip(1).chain(above) {
                let used = path.split(|it: char| !it.is_alphanumeric() && it != '_').next();
                let used = used.unwrap_or_default();
                assert!(listed[place..].contains(&used), "{} uses `{used}`", file.display());
            }
        }
    }
}

/// Returns the features of each package that `cargo tree` selects with these options. Compiles nothing.
fn features(options: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut tree = std::process::Command::new(env!("CARGO"));
    tree.current_dir(root()).args(["tree", "--offline", "--prefix", "none"]);
    let output =
        tree.args(["--format", "{p}|{f}|"]).args(options.split(' ')).output().expect("cargo");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        let mut cells = line.split('|').map(str::to_owned);
        // A crate has a second set of features if a macro uses it too.
        all.entry(cells.next().unwrap_or_default()).or_default().extend(cells.next());
    }
    all
}

#[test]
fn the_four_programs_have_the_same_features() {
    let programs = ["anatomy-lab", "mini-apiserver", "mini-etcd", "mini-mesh"];
    let mut first = BTreeMap::new();
    for program in programs {
        for (package, own) in features(&format!("--edges no-dev --package {program}")) {
            let (other, theirs) = first.entry(package.clone()).or_insert((program, own.clone()));
            assert!(
                own.is_subset(theirs),
                "{package} has {own:?} in {program}, but {theirs:?} in {other}; see harness/features"
            );
        }
    }
}

#[test]
fn test_of_a_real_database_compiles_neither_etcd_nor_tonic() {
    let options =
        "--edges no-dev --package anatomy-cluster --no-default-features --features programs";
    let packages = features(options);
    let has = |name: &str| packages.keys().any(|package| package.split(' ').next() == Some(name));
    assert!(has("harness-programs"));
    let of_kubernetes = ["mini-apiserver", "harness-containers", "mini-etcd", "tonic", "prost"];
    // The gateway reads compressed replies, so gzip and zstd are not among them.
    let of_images = ["tar", "lzma-rust2", "ring"];
    assert_eq!(of_kubernetes.into_iter().chain(of_images).chain(["clap"]).find(|it| has(it)), None);
}

/// One differing feature recompiles every crate above it.
#[test]
fn readme_commands_and_package_tests_share_one_build() {
    // A package that is tested alone does not need all adapters of the libraries, nor what only those use.
    const MAY_DIFFER: [&str; 3] = ["anatomy", "anatomy-cluster", "console"];
    const TESTED_ALONE: [&str; 12] = [
        "anatomy",
        "anatomy-cluster",
        "anatomy-lab",
        "anatomy-tests",
        "example-operators",
        "harness-explore",
        "harness-sim",
        "harness-vtime",
        "harness-world",
        "mini-apiserver",
        "mini-etcd",
        "reproductions",
    ];
    let workspace = features("--workspace");
    let run = features("--edges no-dev");
    let programs =
        features("--edges no-dev -p anatomy-lab -p mini-apiserver -p mini-etcd -p mini-mesh");
    let mut commands = BTreeMap::from([("run".to_owned(), run.clone())]);
    for package in TESTED_ALONE {
        commands.insert(format!("test -p {package}"), features(&format!("--package {package}")));
    }
    for (command, packages) in commands {
        for (package, own) in packages {
            let name = package.split(' ').next().unwrap_or_default();
            let is_adapter = MAY_DIFFER.contains(&name) || !programs.contains_key(&package);
            let may_differ = command != "run" && is_adapter;
            let Some(built) = run.get(&package).filter(|_| !may_differ) else { continue };
            // A test's macros can add a variant of a crate that `cargo run` does not build.
            let reused = own.iter().filter(|it| workspace[&package].contains(*it)).count();
            assert!(
                reused >= own.len().min(built.len()),
                "{package} has {own:?} in `cargo {command}`, but {:?} in `cargo test --workspace`; \
                 see tests/features",
                workspace[&package]
            );
        }
    }
}

fn pages() -> Vec<PathBuf> {
    let top = [
        "README.md",
        "CHANGELOG.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "harness/cluster/README.md",
        "harness/testkit/README.md",
        ".ci/README.md",
        "tests/README.md",
    ]
    .map(|page| root().join(page));
    top.into_iter().chain(files(&root().join("docs"), ".md")).collect()
}

/// Returns the text of a page without its blocks of code.
fn prose(page: &Path) -> String {
    read(page).split("```").step_by(2).collect()
}

#[test]
fn links_of_the_docs_lead_to_files_and_headings() {
    let anchor = |heading: &str| {
        let kept = heading.trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    let mut broken = Vec::new();
    for page in pages() {
        let text = prose(&page);
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let has_heading = || {
                let text = prose(&target);
                let mut headings = text.lines().filter(|line| line.starts_with('#'));
                headings.any(|line| anchor(line.trim_start_matches('#')) == heading)
            };
            if !target.exists() || !(heading.is_empty() || has_heading()) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn tests_that_the_docs_name_exist() {
    let sources = files(root(), ".rs");
    let sources: Vec<_> = sources.iter().map(|path| read(path)).collect();
    let words =
        sources.iter().flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && c != '_'));
    let words: BTreeSet<_> = words.filter(|word| word.contains('_')).collect();
    let (packages, mut missing) = (packages(), Vec::new());
    for page in pages() {
        for span in quoted(&prose(&page)) {
            let named =
                span.split_once(": ").filter(|(package, _)| packages.contains_key(*package));
            let test = named.map_or(span, |(_, test)| test);
            let is_name =
                test.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
            // The name of a test is a sentence, and shorter names can be those of other programs.
            if is_name
                && test.matches('_').count() > if named.is_some() { 0 } else { 4 }
                && !words.contains(test)
            {
                missing.push(format!("{}: {test}", page.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn ellipsis_stands_for_any_text_and_nothing_else_is_left_out() {
    assert!(shows("a\n…\nd\n…\n", "a\nb\nc\nd\n") && shows("a  b\n", "a b"));
    assert!(!shows("a\n…\nc\n", "a\nb\nc\nd\n") && !shows("b\n…\n", "a\nb\n"));
    assert!(!shows("…b…a…", "a b") && !shows("a…a", "a") && !shows("", "a"));
}

#[test]
fn flag_is_unknown_if_the_help_has_only_a_longer_one() {
    assert_eq!(unknown_flags("`--seed=1`, --jobs |---| --", "--seeds <N> --jobs"), ["--seed"]);
}
