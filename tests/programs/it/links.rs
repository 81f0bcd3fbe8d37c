//! Executables that are reached through symbolic links.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use anatomy_cluster::{Program, sim};

/// Prints how it was started.
const SCRIPT: &str = "#!/bin/sh\necho $0 ${PATH%%:*}";

/// Creates `real/bin/tool`, and each link with its target.
fn install(top: &Path, script: &str, links: &[(&str, &str)]) {
    let tool = top.join("real/bin/tool");
    fs::create_dir_all(tool.parent().unwrap()).unwrap();
    fs::write(&tool, script).unwrap();
    fs::set_permissions(&tool, fs::Permissions::from_mode(0o755)).unwrap();
    for (link, target) in links {
        fs::create_dir_all(top.join(link).parent().unwrap()).unwrap();
        symlink(top.join(target), top.join(link)).unwrap();
    }
}

fn output(program: Program) -> String {
    let run = sim().run(async |sim| {
        let program = program.clone();
        sim.client("box", async move |env| program.output(&env).await).await
    });
    run.value
}

/// Returns the output of `path` in a new installation, with relative paths.
fn start(path: &str, script: &str, links: &[(&str, &str)]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let top = directory.path().canonicalize().unwrap();
    install(&top, script, links);
    output(Program::new(top.join(path))).replace(&format!("{}/", top.display()), "")
}

#[test]
fn program_does_not_see_the_links_that_led_to_it() {
    require!();
    let links = [("a/tool", "b/tool"), ("b/tool", "current/bin/tool"), ("current", "real")];
    for path in ["a/tool", "current/bin/tool", "a/../real/bin/tool"] {
        assert_eq!(start(path, SCRIPT, &links), "real/bin/tool real/bin\n");
    }
}

#[test]
fn link_stays_if_its_name_or_its_directory_matters() {
    require!();
    let renamed = [("a/alias", "b/alias"), ("b/alias", "real/bin/tool")];
    assert_eq!(start("a/alias", SCRIPT, &renamed), "b/alias b\n");
    let python = [("venv/bin/tool", "real/bin/tool"), ("venv/pyvenv.cfg", "real/bin/tool")];
    assert_eq!(start("venv/bin/tool", SCRIPT, &python), "venv/bin/tool venv/bin\n");
    let node = [("nvm/tool", "real/bin/tool"), ("nvm/interpreter", "/bin/sh")];
    let script = SCRIPT.replace("/bin/sh", "/usr/bin/env interpreter");
    assert_eq!(start("nvm/tool", &script, &node), "nvm/tool nvm\n");
}

/// NixOS keeps its packages behind a link in /run, which is hidden like /dev.
#[test]
fn link_in_a_hidden_directory_leads_to_a_visible_program() {
    require!();
    let (hidden, visible) =
        (tempfile::tempdir_in("/dev/shm").unwrap(), tempfile::tempdir().unwrap());
    install(visible.path(), "#!/bin/sh\nls", &[]);
    let system = hidden.path().join("system");
    symlink(visible.path().join("real"), &system).unwrap();
    assert_eq!(output(Program::new(system.join("bin/tool")).current_dir(system)), "bin\n");
}
