//! The real programs of Kubernetes that `--program` gives to a test.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anatomy::internal::Kubernetes;

/// Splits `NAME=PATH FLAG…`. A path that exists is taken whole, and a name alone is a program on the `PATH`.
fn parse(text: &str, folder: &Path) -> Result<(String, String, Vec<String>), String> {
    let text = text.trim();
    let is_named =
        text.split_once('=').is_some_and(|(name, _)| !name.contains(char::is_whitespace));
    let (name, command) = match text.split_once('=').filter(|_| is_named) {
        Some(parts) => parts,
        None => (text.split_whitespace().next().unwrap_or_default(), text),
    };
    if !command.is_empty() && folder.join(command).exists() {
        return Ok((name.to_owned(), command.to_owned(), Vec::new()));
    }
    let mut words = shlex::split(command).ok_or("unterminated quote")?.into_iter();
    let path = words.next().ok_or("expected NAME=PATH")?;
    Ok((name.to_owned(), path, words.collect()))
}

/// Lets the path of a program in a file refer to the folder of that file.
pub fn relative_to(folder: &Path, text: &str) -> String {
    let moved = || {
        let (name, path, flags) = parse(text, folder).ok()?;
        let is_relative =
            !path.starts_with('~') && (path.contains('/') || folder.join(&path).exists());
        let path = is_relative.then(|| folder.join(path))?;
        let words = [path.to_str()?].into_iter().chain(flags.iter().map(String::as_str));
        Some(format!("{name}={}", shlex::try_join(words).ok()?))
    };
    moved().unwrap_or_else(|| text.to_owned())
}

/// Finds the programs. A later one with the same name replaces the path, and adds its flags.
pub fn find(given: &[String]) -> Result<Kubernetes, String> {
    let mut all = BTreeMap::<String, (PathBuf, Vec<String>)>::new();
    for text in given {
        let (name, path, flags) =
            parse(text, Path::new("")).map_err(|why| format!("--program {text}: {why}"))?;
        let home = path.strip_prefix("~/").zip(std::env::home_dir());
        let own = all.entry(name).or_default();
        own.0 = home.map_or_else(|| PathBuf::from(&path), |(rest, home)| home.join(rest));
        own.1.extend(flags);
    }
    let mut programs = Kubernetes::default();
    for (name, (path, flags)) in all {
        programs.add(&name, &path, flags).map_err(|why| format!("--program {name}: {why}"))?;
    }
    Ok(programs)
}

#[test]
fn path_in_a_file_refers_to_its_folder_unless_it_is_a_plain_name() {
    for (written, expected) in [
        ("kube-scheduler=bin/s -v 2", "kube-scheduler=conf/bin/s -v 2"),
        ("kube-scheduler='my bin/s'", "kube-scheduler='conf/my bin/s'"),
        ("kubernetes=/opt/bin", "kubernetes=/opt/bin"),
        ("kube-scheduler=~/s", "kube-scheduler=~/s"),
        ("kube-scheduler --v=2", "kube-scheduler --v=2"),
    ] {
        assert_eq!(relative_to(Path::new("conf"), written), expected);
    }
    let name = || "kube-scheduler".to_owned();
    assert_eq!(
        parse("kube-scheduler --v=2", Path::new("")),
        Ok((name(), name(), vec!["--v=2".to_owned()]))
    );
    assert!(parse("kube-scheduler=", Path::new("")).is_err());
}
