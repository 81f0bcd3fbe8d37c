//! The settings that `--program NAME=PATH` makes.
//!
//! Such a setting has a hash of the file behind its path. So no stored run answers for another build of the program,
//! and a worker on another machine notices if it has another one.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3;

use crate::{Action, Scenario, Settings, SystemKind};

/// The beginning of the name of such a setting.
pub const PREFIX: &str = "program.";
/// The name of the program of the members. `etcd-VERSION` is that after an upgrade.
pub const ETCD: &str = "etcd";
/// The version of an upgrade that only a real program has.
pub const NEXT: &str = "next";
/// The name of the folder with the programs of the masters.
pub const KUBERNETES: &str = "kubernetes";
const MASTER_PROGRAMS: [&str; 3] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];
const HASH_DIGITS: usize = 16;

impl Settings {
    /// Returns the name and the path of each given program.
    pub fn programs(&self) -> impl Iterator<Item = (&str, &Path)> {
        self.iter().filter_map(|(name, _)| {
            Some((name.strip_prefix(PREFIX)?, Path::new(split_hash(self.text(name)?).0)))
        })
    }

    /// Returns the path of a given program.
    pub fn program(&self, name: &str) -> Option<&Path> {
        self.programs().find(|(known, _)| *known == name).map(|(_, path)| path)
    }
}

impl Scenario {
    /// Whether it has members of etcd. Only a scenario of machines has none.
    pub fn has_etcd(&self) -> bool {
        self.cluster.etcd_members > 0
    }

    /// Whether its services call each other through the mesh. With manifests, they use kube-proxy.
    pub fn has_mesh(&self) -> bool {
        !self.manifests.is_given
    }

    /// Whether the members are a real program in a run with `settings`.
    pub fn has_real_etcd(&self, settings: &Settings) -> bool {
        self.has_etcd() && settings.program(ETCD).is_some()
    }

    /// Returns the folder with the programs of the masters, if they are real in a run with `settings`.
    pub fn real_kubernetes<'a>(&self, settings: &'a Settings) -> Option<&'a Path> {
        settings.program(KUBERNETES).filter(|_| self.can_have_real_masters())
    }

    /// Whether `--program kubernetes` names the programs of its masters, and not that of a command.
    fn can_have_real_masters(&self) -> bool {
        self.world == SystemKind::Kubernetes && !self.commands.mentions(KUBERNETES)
    }

    /// Whether a run with `settings` has members, masters, commands or images that are real programs.
    pub fn has_real_programs(&self, settings: &Settings) -> bool {
        let has_images = !self.manifests.images.is_empty();
        has_images
            || self.has_real_etcd(settings)
            || self.real_kubernetes(settings).is_some()
            || self.commands.all().next().is_some()
    }

    /// Returns the versions to which steps upgrade etcd.
    pub fn etcd_upgrades(&self) -> impl Iterator<Item = &str> {
        self.steps().filter_map(|step| match &step.action {
            Action::EtcdUpgrade { version } => Some(version.as_str()),
            _ => None,
        })
    }
}

/// Returns the value of the setting for a program. An error has a message and a remedy.
pub(crate) fn read(
    scenario: &Scenario,
    name: &str,
    given: &str,
) -> Result<String, (String, String)> {
    let upgrades = scenario.etcd_upgrades().map(|version| format!("{ETCD}-{version}"));
    let members: Vec<String> =
        scenario.has_etcd().then(|| ETCD.to_owned()).into_iter().chain(upgrades).collect();
    let is_word = !name.is_empty() && !name.contains('/') && name.trim_matches('.') == name;
    let is_folder = name == KUBERNETES && scenario.can_have_real_masters();
    if !(is_folder
        || members.iter().any(|it| it == name)
        || is_word && scenario.commands.mentions(name))
    {
        let help = match &members[..] {
            _ if name == KUBERNETES => "only a scenario with Kubernetes has masters".to_owned(),
            _ if MASTER_PROGRAMS.contains(&name) && scenario.can_have_real_masters() => {
                format!("pass all control plane binaries with --program {KUBERNETES}=DIR")
            }
            [] => "NAME is the name by which a command invokes the binary".to_owned(),
            _ => format!("the members are {}", members.join(", then ")),
        };
        return Err((format!("`{}` starts no program `{name}`", scenario.name), help));
    }
    let (written, expected) = split_hash(given);
    let remedy = || match is_folder {
        true => format!(
            "pass a directory with {}, such as `bin` in conda-forge's kubernetes-server",
            MASTER_PROGRAMS.join(", ")
        ),
        false => "pass the path of a Linux x86-64 binary".to_owned(),
    };
    let found = if is_folder {
        find_folder(written)
    } else {
        find(written).map(|it| (it.clone(), vec![it]))
    };
    let (path, files) = found.map_err(|why| (why, remedy()))?;
    let hash = hash(&files).map_err(|error| (format!("cannot read it: {error}"), remedy()))?;
    if expected.is_some_and(|expected| expected != hash) {
        let help = "every machine needs the same file at this path, until the command ends";
        return Err((format!("{written} has changed"), help.to_owned()));
    }
    let path = path.to_str().ok_or_else(|| ("its path is not UTF-8".to_owned(), remedy()))?;
    Ok(format!("{path}#{hash}"))
}

fn split_hash(value: &str) -> (&str, Option<&str>) {
    let is_hash = |it: &str| it.len() == HASH_DIGITS && it.bytes().all(|it| it.is_ascii_hexdigit());
    match value.rsplit_once('#') {
        Some((path, hash)) if is_hash(hash) => (path, Some(hash)),
        _ => (value, None),
    }
}

/// Returns the absolute path of a program. A plain name is one in the current folder, or else on the `PATH`.
fn find(written: &str) -> Result<PathBuf, String> {
    let home = written.strip_prefix("~/").zip(std::env::home_dir());
    let own = home.map_or_else(|| PathBuf::from(written), |(rest, home)| home.join(rest));
    let folders = std::env::var_os("PATH").filter(|_| !written.contains('/')).unwrap_or_default();
    let others = std::env::split_paths(&folders).map(|folder| folder.join(written));
    let path = [own.clone()].into_iter().chain(others).find(|it| it.is_file()).unwrap_or(own);
    match path.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err("there is no such file".into())
        }
        Err(error) => Err(error.to_string()),
        Ok(found) if !found.is_file() => Err("it is not a file".into()),
        Ok(found) if found.permissions().mode() & 0o111 == 0 => Err("it is not executable".into()),
        Ok(_) => std::path::absolute(path).map_err(|error| error.to_string()),
    }
}

/// Returns the absolute path of the folder of the masters' programs, and the paths of those.
fn find_folder(written: &str) -> Result<(PathBuf, Vec<PathBuf>), String> {
    if written.is_empty() {
        return Err("the path is empty".to_owned());
    }
    let program =
        |name: &&str| find(&format!("{written}/{name}")).map_err(|why| format!("{name}: {why}"));
    let files = MASTER_PROGRAMS.iter().map(program).collect::<Result<Vec<_>, _>>()?;
    Ok((files[0].parent().expect("it is in the folder").to_owned(), files))
}

/// Returns the hash of the contents of files, in hexadecimal. A program can have 100 MB, so they are read in parts.
pub fn hash(files: &[PathBuf]) -> io::Result<String> {
    let (mut hash, mut part) = (Xxh3::new(), vec![0; 1 << 18]);
    for path in files {
        let mut file = File::open(path)?;
        while let length @ 1.. = file.read(&mut part)? {
            hash.update(&part[..length]);
        }
    }
    Ok(format!("{:0HASH_DIGITS$x}", hash.digest()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_keeps_the_spelling_of_its_path_and_is_known_by_its_content() {
        let folder = std::env::temp_dir().join(format!("anatomy Program@{}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a folder");
        let (path, scenario) =
            (folder.join("Etcd#2"), crate::find("quiet-etcd").expect("it exists"));
        let set = |given: String| {
            let mut settings = scenario.defaults();
            settings.set(&scenario, &given).map(|()| settings).map_err(|error| error.to_string())
        };
        let given = || format!("program.etcd={}", path.display());
        let refusal = |given| set(given).expect_err("a mistake");
        assert!(
            refusal(given()).starts_with("--program etcd=")
                && refusal(given()).contains("no such file")
        );
        std::fs::write(&path, "one").expect("a file");
        assert!(refusal(given()).contains("not executable"));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).expect("a file");
        let settings = set(given()).expect("a program");
        assert_eq!(settings.program("etcd"), Some(&*path));
        assert_eq!(
            settings.to_arguments(&scenario),
            format!(" --program 'etcd={}'", path.display())
        );
        let of_worker =
            || format!("program.etcd={}", settings.text("program.etcd").expect("it is set"));
        assert_eq!(set(of_worker()).as_ref(), Ok(&settings));
        std::fs::write(&path, "two").expect("a file");
        assert_ne!(set(given()).as_ref(), Ok(&settings));
        assert!(refusal(of_worker()).contains("has changed"));
        assert!(
            refusal(given().replace("m.etcd", "m.redis")).contains("starts no program `redis`")
        );
        std::fs::remove_dir_all(folder).expect("the folder");
    }
}
