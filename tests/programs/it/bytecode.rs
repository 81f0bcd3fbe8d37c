//! Python modules that were installed without bytecode.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use anatomy_cluster::{Program, sim};
use tempfile::TempDir;

use crate::{assert_contains, rerun};

const PYTHON: &str = "/usr/bin/python3";
/// Makes Python name each file of `site-packages` or `app` that it compiles.
const WATCH: &str = "
import os, sys
def watch(event, arguments):
    if event == 'compile' and str(arguments[1]).startswith(os.getcwd()):
        print('compiles', os.path.relpath(arguments[1]))
sys.addaudithook(watch)
sys.path += [os.path.abspath('site-packages'), os.path.abspath('app')]
";

/// Its files are as old as those of a real installation.
fn project(files: &[(&str, &str)]) -> TempDir {
    let top = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, text)| write(&top.path().join(name), text));
    top
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    fs::File::open(path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
}

fn output(top: &Path, options: &[&str], script: &str) -> String {
    let python = Program::new(PYTHON).args(options).arg("-c").arg(format!("{WATCH}{script}"));
    let python = python.current_dir(top);
    let run = sim().run(async |sim| {
        let python = python.clone();
        sim.client("box", async move |env| python.output(&env).await).await
    });
    assert_eq!(run.warnings(), [""; 0]);
    run.value
}

#[test]
fn program_compiles_only_its_own_modules_and_the_installation_is_untouched() {
    require!(PYTHON);
    let top = project(&[
        ("site-packages/shop/__init__.py", "from .prices import TEA"),
        ("site-packages/shop/prices.py", "TEA = 'é', __debug__"),
        ("app/own.py", "from shop import TEA"),
    ]);
    for (options, debug) in [(&[][..], "True"), (&["-O"], "False"), (&["-B"], "True")] {
        let output = output(top.path(), options, "import own; print(*own.TEA)");
        assert_eq!(output, format!("compiles app/own.py\né {debug}\n"));
    }
    assert!(!top.path().join("site-packages/shop/__pycache__").exists());
}

#[test]
fn changed_source_is_used_whatever_bytecode_there_is() {
    require!(PYTHON);
    let top = project(&[("site-packages/a.py", "print(1)")]);
    let (top, source) = (top.path(), top.path().join("site-packages/a.py"));
    assert_eq!(output(top, &[], "import a"), "1\n");
    // Neither its length nor its time tells the cache.
    write(&source, "print(2)");
    assert_eq!(output(top, &[], "import a"), "2\n");

    let compile = Command::new(PYTHON).args(["-m", "py_compile"]).arg(&source).status();
    assert!(compile.unwrap().success());
    write(&source, "print(30)");
    assert_eq!(output(top, &[], "import a"), "30\n");

    let script = "with open('site-packages/a.py', 'w') as file: file.write('print(40)')\nimport a";
    assert_eq!(output(top, &[], script), "compiles site-packages/a.py\n40\n");
}

#[test]
fn errors_name_their_source_as_usual() {
    require!(PYTHON);
    let top = project(&[("site-packages/a.py", "\n1 / 0"), ("site-packages/b.py", "\n\nprint 1")]);
    let script = "
import traceback
for name in 'ab':
    try: __import__(name)
    except Exception: traceback.print_exc()";
    let output = output(top.path(), &[], script);
    assert_contains(&output, "site-packages/a.py\", line 2, in <module>\n    1 / 0");
    assert_contains(&output, "site-packages/b.py\", line 3\n    print 1");
}

#[test]
fn cache_is_filled_once_and_changes_no_run() {
    require!(PYTHON);
    if let Ok(top) = std::env::var("CHILD") {
        let script = "import a; print('addresses', id(a.f), id(a.f.__code__), id([0] * 9))";
        return print!("\n{}", output(Path::new(&top), &[], script));
    }
    let top = project(&[("site-packages/a.py", "def f(x): return x in {'a', 'b', None, 1.5}")]);
    let run = |cache: &Path| {
        let test = "bytecode::cache_is_filled_once_and_changes_no_run";
        let mut child = rerun(test, top.path().to_str().unwrap());
        let output = String::from_utf8(child.env("ANATOMY_DISKS", cache).output().unwrap().stdout);
        let output = output.unwrap();
        output.lines().find(|line| line.starts_with("addresses")).expect(&output).to_owned()
    };
    let cache = tempfile::tempdir().unwrap();
    let files = || -> Vec<(PathBuf, u64)> {
        let entries = fs::read_dir(cache.path().join("bytecode")).unwrap().flatten();
        entries.map(|entry| (entry.path(), entry.metadata().unwrap().ino())).collect()
    };
    let (first, filled) = (run(cache.path()), files());
    assert_eq!(run(cache.path()), first);
    assert_eq!(files(), filled);

    for (path, _) in filled {
        fs::File::options().write(true).open(path).unwrap().set_len(40).unwrap();
    }
    assert_eq!(run(cache.path()), first, "a damaged cache");
    assert_eq!(run(Path::new("/dev/null/cache")), first, "no cache");
}
