//! Makes the folder that envtest of controller-runtime takes as `KUBEBUILDER_ASSETS`.
//!
//! Its `etcd` and `kube-apiserver` are scripts that become this program, so they have its process id
//! and get the signals of envtest.

use std::ffi::OsStr;
use std::fs::Permissions;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use harness_env::real::Replacement;
use mini_apiserver::current::selection::Controllers;
use sha2::{Digest, Sha256};

/// The start of each script, by which it is known as one of this program.
const HEAD: &[u8] = b"#!/bin/sh\n# Written by `mini-apiserver envtest`.\nexec";

/// The flags of `mini-apiserver envtest`.
#[derive(Args)]
pub struct Arguments {
    /// The output directory [default: under $XDG_CACHE_HOME/mini-apiserver]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// The controllers to run, in kube-controller-manager's syntax: `*`, NAME and -NAME, separated by commas
    /// [default: garbage collector, namespaces, volume protection, ClusterRole aggregation]
    #[arg(long, value_name = "LIST", allow_hyphen_values = true)]
    controllers: Option<Controllers>,

    /// Run a scheduler and this many simulated nodes
    #[arg(long, value_name = "N")]
    nodes: Option<u8>,
}

/// Writes the folder and prints its path.
pub fn run(arguments: &Arguments) -> Result<(), String> {
    let own =
        std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let mut apiserver = vec!["kube-apiserver".to_string()];
    apiserver.extend(arguments.controllers.map(|list| format!("--controllers={list}")));
    apiserver.extend(arguments.nodes.map(|nodes| format!("--nodes={nodes}")));
    let mut scripts = vec![
        ("etcd", script(&own, &["etcd".to_string()])),
        ("kube-apiserver", script(&own, &apiserver)),
    ];
    scripts.extend(find_kubectl().map(|kubectl| ("kubectl", script(&kubectl, &[]))));
    let dir = arguments.dir.clone().unwrap_or_else(|| {
        // Tests with other settings can run at the same time.
        let hash = scripts.iter().fold(Sha256::new(), |hash, (_, text)| hash.chain_update(text));
        let hash: String = hash.finalize()[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        cache().join(format!("mini-apiserver/envtest-{hash}"))
    });
    let failed = |error: io::Error| {
        format!("{}: {error}; choose another directory with --dir", dir.display())
    };
    std::fs::create_dir_all(&dir).map_err(failed)?;
    // The real programs may be there.
    scripts.retain(|(name, _)| *name != "kubectl" || !is_foreign(&dir.join(name)));
    if let Some((name, _)) = scripts.iter().find(|(name, _)| is_foreign(&dir.join(name))) {
        return Err(failed(io::Error::other(format!("it already contains a different {name}"))));
    }
    for (name, text) in &scripts {
        install(&dir, name, text).map_err(failed)?;
    }
    // Each test of Go runs in the folder of its package.
    println!("{}", std::path::absolute(&dir).map_err(failed)?.display());
    Ok(())
}

fn cache() -> PathBuf {
    let folder = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let home = || Some(folder("HOME").filter(|home| home.is_dir())?.join(".cache"));
    folder("XDG_CACHE_HOME").or_else(home).unwrap_or_else(std::env::temp_dir)
}

fn is_foreign(file: &Path) -> bool {
    let mut start = vec![0; HEAD.len()];
    let read =
        std::fs::File::open(file).and_then(|mut it| io::Read::read_exact(&mut it, &mut start));
    file.exists() && (read.is_err() || start != HEAD)
}

/// Returns the kubectl on the `PATH`. A script of this program would call itself.
fn find_kubectl() -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let mut files = std::env::split_paths(&path).map(|dir| dir.join("kubectl"));
    std::path::absolute(files.find(|file| file.is_file() && is_foreign(file))?).ok()
}

fn script(program: &Path, arguments: &[String]) -> Vec<u8> {
    let mut text = HEAD.to_vec();
    for word in [program.as_os_str()].into_iter().chain(arguments.iter().map(OsStr::new)) {
        let parts: Vec<&[u8]> = word.as_bytes().split(|byte| *byte == b'\'').collect();
        text.extend([&b" '"[..], &parts.join(&b"'\\''"[..])[..], b"'"].concat());
    }
    text.extend(b" \"$@\"\n");
    text
}

/// Replaces a script in one step, because another test may be starting it.
fn install(dir: &Path, name: &str, text: &[u8]) -> io::Result<()> {
    let (path, mode) = (dir.join(name), 0o755);
    let mut script = Replacement::with_mode(&path, mode)?;
    io::Write::write_all(&mut script, text)?;
    script.finish()?;
    std::fs::set_permissions(path, Permissions::from_mode(mode))
}
