//! What a program sees besides its disk: the files of this machine, the names of the others, its user and variables.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use harness_programs::{Machine, new_store};
use harness_scenario::outcome::history::History;
use harness_scenario::{Request, commands};
use harness_sim::World;
use harness_vtime::{Base, Directory, Launch, Network, Record, Root, Store};

use super::{Role, Spec};
use crate::record::telemetry::{self, Connection, Fate};

/// The folder with a link for each `--program`. It comes first on the `PATH`.
const GIVEN: &str = "/programs";
/// The file in which a check finds the printed operations.
const HISTORY: &str = "/history.json";
/// The folders that end the `PATH`.
const STANDARD: [&str; 2] = ["/usr/bin", "/bin"];

pub(super) struct Surroundings {
    pub network: Network,
    store: Arc<Store>,
    base: Base,
    variables: BTreeMap<String, OsString>,
    /// The user and the group of the machines that have one.
    users: BTreeMap<String, [u32; 2]>,
    files: BTreeMap<String, String>,
    addresses: Arc<Addresses>,
    /// The text of `/etc/hosts`.
    hosts: String,
}

struct Addresses {
    machines: Vec<(String, IpAddr)>,
    /// The machines that run journeys. Their connections link failed requests to servers.
    clients: BTreeSet<String>,
    /// Set when the first machine boots.
    world: OnceLock<World>,
}

impl Addresses {
    fn name(&self, ip: IpAddr) -> Option<&String> {
        self.machines.iter().find(|(_, known)| *known == ip).map(|(name, _)| name)
    }

    /// Describes a connection attempt, if it comes from a journey's machine.
    fn connection(&self, from: Ipv4Addr, to: SocketAddr) -> Option<Connection> {
        let machine = self.name(from.into()).filter(|it| self.clients.contains(*it))?.clone();
        let callee = self.name(to.ip())?.clone();
        let port = format!(":{} ", to.port());
        let sockets = self.world.get()?.netstat(&callee);
        let is_open = sockets.lines().any(|it| it.contains(&port) && it.ends_with("LISTEN"));
        let fate = if is_open { Fate::Sent } else { Fate::Closed };
        Some(Connection { at: 0.0, caller: String::new(), machine, callee, target: to.ip(), fate })
    }
}

impl Directory for Addresses {
    fn resolve(&self, name: &str) -> Vec<Record> {
        let own = self.machines.iter().filter(|(known, _)| known == name);
        own.filter_map(
            |(_, ip)| if let IpAddr::V4(ip) = ip { Some(Record::Address(*ip)) } else { None },
        )
        .collect()
    }

    fn route(&self, from: Ipv4Addr, to: SocketAddr) -> Option<SocketAddr> {
        if let Some(connection) = self.connection(from, to) {
            telemetry::connects(connection);
        }
        Some(to)
    }

    fn route_datagram(
        &self,
        _: Ipv4Addr,
        to: SocketAddr,
        _: Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        Some(to)
    }
}

impl Surroundings {
    pub fn new(request: &Request, addresses: Vec<(String, IpAddr)>) -> Result<Self, String> {
        let (scenario, settings) = (&request.scenario, &request.settings);
        let store = new_store().map_err(|error| error.to_string())?;
        let hosts = addresses.iter().map(|(name, ip)| format!("{ip} {name}\n"));
        let hosts: String = ["127.0.0.1 localhost\n".to_owned()].into_iter().chain(hosts).collect();
        let prepare = || {
            store.create_folder("programs", 0o755)?;
            settings
                .programs()
                .try_for_each(|(name, path)| symlink(path, store.path("programs").join(name)))
        };
        prepare().map_err(|error: io::Error| error.to_string())?;

        let own = std::env::var_os("PATH").unwrap_or_default();
        let is_given = |name: &str| settings.programs().any(|(given, _)| given == name);
        let folders = search_path(&own, |name| scenario.commands.mentions(name) && !is_given(name));
        let given = settings
            .programs()
            .flat_map(|(_, path)| [Some(path.to_owned()), path.canonicalize().ok()]);
        let needed: Vec<PathBuf> = given.flatten().chain(folders.clone()).collect();
        let mut variables = BTreeMap::new();
        variables.insert("PATH".to_owned(), std::env::join_paths(folders).unwrap_or(own));
        let used = settings.iter().filter(|(name, _)| scenario.parameters.contains(*name));
        variables.extend(used.map(|(name, it)| (commands::variable(name), it.to_string().into())));

        let mut users = BTreeMap::new();
        for machine in &scenario.commands.machines {
            let Some(user) = &machine.user else { continue };
            let unknown =
                || format!("/etc/passwd has no user `{user}` (the `user` of {})", machine.name);
            users.insert(machine.name.clone(), find_user(user).ok_or_else(unknown)?);
        }
        let clients = scenario.commands.journeys.values().map(|it| it.machine.clone()).collect();
        let addresses =
            Arc::new(Addresses { machines: addresses, clients, world: OnceLock::new() });
        Ok(Surroundings {
            network: Network::new(addresses.clone()),
            store,
            base: Base::of_machine(&needed).map_err(|error| error.to_string())?,
            variables,
            users,
            files: scenario.commands.files.clone(),
            addresses,
            hosts,
        })
    }

    /// Returns the network for a machine that boots.
    pub fn network_in(&self, world: World) -> Network {
        self.addresses.world.get_or_init(|| world);
        self.network.clone()
    }

    /// Creates a machine whose disk has the files of the scenario.
    pub fn machine(&self) -> io::Result<Machine> {
        let machine = Machine::new(&self.store)?;
        for (name, text) in &self.files {
            machine.write_file(Path::new(name), text.as_bytes())?;
        }
        Ok(machine)
    }

    pub fn write_history(&self, history: &History) -> io::Result<()> {
        self.store.write("history", "", 0o644)?;
        let mut file = fs::File::create(self.store.path("history"))?;
        history.write_json(&mut file)?;
        file.set_times(fs::FileTimes::new().set_accessed(UNIX_EPOCH))
    }

    pub fn was_history_read(&self) -> bool {
        let accessed = fs::metadata(self.store.path("history")).and_then(|it| it.accessed());
        accessed.is_ok_and(|time| time > UNIX_EPOCH)
    }

    /// Prepares the start of a program on a machine, which gets a new container unless it `is_guest` in another one.
    pub fn launch(
        &self,
        spec: &Spec,
        name: &str,
        machine: &Machine,
        is_guest: bool,
    ) -> Result<Launch, String> {
        let command = harness_programs::Spec::new(&spec.words);
        let mut launch = machine.launch(&command, name).map_err(|error| error.to_string())?;
        if !is_guest {
            let ids = self.users.get(name).copied().unwrap_or_default();
            let root = self.root(machine, ids[0] == 0).and_then(|mut root| {
                if spec.role == Role::Check {
                    // A read-only mount would not update the access time.
                    root.mount(Path::new("history"), Path::new(HISTORY), false)?;
                }
                Ok(root)
            });
            let root = root.map_err(|error| format!("cannot create its files: {error}"))?;
            launch.root(Arc::new(root), ids, PathBuf::from(&spec.words[0]));
        }
        self.variables.iter().for_each(|(name, value)| _ = launch.env(name, value));
        launch.env("MACHINE", name).env("NUMBER", spec.number.to_string());
        if spec.role == Role::Check {
            launch.env("HISTORY", HISTORY);
        }
        if let Some((_, ip)) = self.addresses.machines.iter().find(|(known, _)| known == name) {
            launch.address(*ip).env("ADDRESS", ip.to_string());
        }
        Ok(launch)
    }

    fn root(&self, machine: &Machine, is_privileged: bool) -> io::Result<Root> {
        let mut root = machine.root(&self.base, &self.hosts)?;
        if is_privileged {
            root.copy_kernel_settings(None, true)?;
        }
        root.mount(Path::new("programs"), Path::new(GIVEN), true)?;
        Ok(root)
    }
}

/// Returns the `PATH` of a run. Of the user's folders, it has only those in which a shell would find a program that
/// the scenario names: the length of a variable changes a run, so the others would keep a seed from repeating elsewhere.
fn search_path(own: &OsStr, is_named: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let (mut folders, mut found) = (vec![PathBuf::from(GIVEN)], BTreeSet::new());
    for folder in std::env::split_paths(own).filter_map(|it| std::path::absolute(it).ok()) {
        let is_program = |name: &String| {
            let file = folder.join(name).metadata();
            file.is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
        };
        let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
        let names = entries.filter_map(|it| it.file_name().into_string().ok());
        let before = found.len();
        found.extend(names.filter(|it| is_named(it)).filter(is_program));
        if found.len() > before && !STANDARD.iter().any(|it| folder == Path::new(it)) {
            folders.push(folder);
        }
    }
    folders.extend(STANDARD.map(PathBuf::from));
    folders
}

/// Returns the numbers of a user and of its group.
fn find_user(user: &str) -> Option<[u32; 2]> {
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let entry = |line: &str| match line.split(':').collect::<Vec<_>>()[..] {
        [name, _, number, group, ..] if name == user || number == user => {
            Some([number.parse().ok()?, group.parse().ok()?])
        }
        _ => None,
    };
    users.lines().find_map(entry).or_else(|| user.parse().ok().map(|number| [number; 2]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_has_only_the_folders_in_which_a_named_program_is_found() {
        let home = tempfile::tempdir().unwrap();
        let folder = |folder: &str, name: &str, mode| {
            let folder = home.path().join(folder);
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join(name), "").unwrap();
            fs::set_permissions(folder.join(name), fs::Permissions::from_mode(mode)).unwrap();
            folder
        };
        let own = [
            folder("unused", "other", 0o755),
            folder("data", "server", 0o644),
            home.path().join("missing"),
            "/bin".into(),
            folder("first", "server", 0o755),
            folder("second", "server", 0o755),
            folder("late", "sh", 0o755),
        ];
        let joined = std::env::join_paths(&own).unwrap();
        let path = search_path(&joined, |name| ["server", "sh"].contains(&name));
        assert_eq!(path, [Path::new(GIVEN), &own[4], Path::new("/usr/bin"), Path::new("/bin")]);
    }
}
