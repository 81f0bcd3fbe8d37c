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

/// Its files have old timestamps, as in a real installation.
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
    output_of(Program::new(PYTHON).args(options), top, script)
}

fn output_of(python: Program, top: &Path, script: &str) -> String {
    let python = python.arg("-c").arg(format!("{WATCH}{script}")).current_dir(top);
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
fn warnings_of_the_compiler_reach_the_program() {
    require!(PYTHON);
    for source in ["print(1 is 1)", "assert (1, 2)", r"'\d'", "lambda: 1()"] {
        let top = project(&[("site-packages/a.py", source)]);
        let script = "try: import a\nexcept SyntaxError: print('rejected')";
        let output = output(top.path(), &["-Werror"], script);
        assert_eq!(output, "compiles site-packages/a.py\nrejected\n", "{source}");
    }
}

#[test]
fn interpreter_that_needs_a_library_path_gets_bytecode() {
    require!(PYTHON);
    let top = project(&[("site-packages/a.py", "print(1)")]);
    let (top, python) = (top.path(), top.path().join("python3"));
    // This copy asks for the C library by another name.
    let copy = format!(
        r"sed 's/libc\.so\.6/libC.so.6/' {PYTHON} > python3 && chmod +x python3 &&
          ln -s $(ldd {PYTHON} | grep -o '/[^ ]*/libc.so.6') libC.so.6 && ! ./python3 -V 2> /dev/null"
    );
    assert!(Command::new("sh").args(["-c", &copy]).current_dir(top).status().unwrap().success());
    let python = Program::new(python).env("LD_LIBRARY_PATH", top.to_str().unwrap());
    assert_eq!(output_of(python, top, "import a"), "1\n");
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
    // This is how `uv` installs the module into another environment.
    fs::hard_link(top.path().join("site-packages/a.py"), top.path().join("link")).unwrap();
    assert_eq!(run(cache.path()), first);
    assert_eq!(files(), filled);
    assert_eq!(filled[0].0.metadata().unwrap().mode() & 0o777, 0o600, "it is private");

    for (path, _) in filled {
        fs::File::options().write(true).open(path).unwrap().set_len(40).unwrap();
    }
    assert_eq!(run(cache.path()), first, "a damaged cache");
    assert_eq!(run(Path::new("/dev/null/cache")), first, "no cache");
}
