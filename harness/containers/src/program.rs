//! The file system, the user, the variables and the command line of a container.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_programs::{Image, Spec};
use harness_vtime::{Groups, Isolation, Launch, Root, Store};
use mini_apiserver::kubelet::engine::ContainerConfig;
use mini_apiserver::rest_client::accessors::{items, key};
use serde_json::Value;

use crate::pod::Pod;
use crate::shared::Shared;
use crate::{users, volumes};

/// The variable `TERM` of a program with a terminal.
pub(crate) const TERMINAL: &str = "xterm";

/// What the programs of a container have in common.
pub(crate) struct Program {
    pub image: Arc<Image>,
    pub root: Arc<Root>,
    /// The user and the group.
    pub ids: [u32; 2],
    pub groups: Groups,
    /// The file of the termination message, in the store.
    pub message: PathBuf,
    /// `None` removes a variable.
    variables: BTreeMap<OsString, Option<OsString>>,
    directory: PathBuf,
    entry_point: Vec<OsString>,
    /// The first word of the container's `command`.
    own_name: Option<String>,
}

impl Program {
    /// Builds the file system of a container. An error is the reason why it does not start.
    pub fn new(
        shared: &Shared,
        pod: &Pod,
        image: Arc<Image>,
        config: &ContainerConfig,
    ) -> Result<Self, String> {
        let number = shared.next_number();
        let message = volumes::pod_folder(pod.uid()).join(format!("message-{number}"));
        let mut root = create_root(shared.store.clone(), &image, number)?;
        let ids = users::find_ids(&root, &image, config)?;
        let groups = users::find_groups(&root, config, ids);
        grant_privileges(shared, pod, config, ids[0] == 0, &mut root)?;
        let kept = Kept::new(&mut root, &image, config).map_err(|error| error.to_string())?;
        let directory = config.directory.as_ref().map(|it| Path::new("/").join(it));
        let directory = directory.unwrap_or_else(|| kept.path(&image.directory));
        mount_all(shared, pod, &image, config, &mut root, &message)?;
        let created = root.create_folder(&directory);
        if root.find(&directory).is_none() {
            created.map_err(|error| format!("mkdir {}: {error}", directory.display()))?;
        }
        if config.is_read_only {
            root.freeze();
        }
        let home = users::find_home(&root, ids[0]);
        if image.is_machine {
            let folder = volumes::pod_folder(pod.uid()).join(format!("user-{number}"));
            adapt_machine(shared, &mut root, &folder, ids, &home)
                .map_err(|error| format!("cannot create the files of its user: {error}"))?;
        }
        let mut variables = image.variables.clone();
        variables.entry("PATH".into()).and_modify(|list| *list = kept.list(list));
        variables.entry("HOSTNAME".into()).or_insert((&pod.config.hostname).into());
        if spec_of(config)["tty"] == true {
            variables.entry("TERM".into()).or_insert(TERMINAL.into());
        }
        variables.extend(
            config.variables.iter().map(|(name, it)| (OsString::from(name), OsString::from(it))),
        );
        if variables.get(OsStr::new("HOME")).is_none_or(|it| it.is_empty()) {
            variables.insert("HOME".into(), home.into());
        }
        if let Some((name, _)) = config.variables.iter().find(|(_, it)| it.contains('\0')) {
            return Err(format!("the variable {name} contains a null byte"));
        }
        let own = variables.into_iter().map(|(name, value)| (name, Some(value)));
        let mut variables = BTreeMap::from_iter(own);
        for (name, value) in &image.overrides {
            variables.insert(name.clone(), value.as_ref().map(|value| kept.list(value)));
        }
        let is_moved = config.directory.is_some();
        let entry_point =
            image.entry_point.iter().map(|it| kept.word(&image, it, is_moved)).collect();
        let (root, own_name) = (Arc::new(root), config.command.first().cloned());
        Ok(Program {
            image,
            root,
            ids,
            groups,
            message,
            variables,
            directory,
            entry_point,
            own_name,
        })
    }

    /// Returns the command line of the container.
    pub fn command(&self, config: &ContainerConfig) -> Vec<OsString> {
        let args = config.args.iter().map(OsString::from);
        match (&config.command[..], &config.args[..]) {
            ([], []) => [&self.entry_point[..], &self.image.default_args].concat(),
            ([], _) => self.entry_point.iter().cloned().chain(args).collect(),
            (command, _) => self.substitute(command).into_iter().chain(args).collect(),
        }
    }

    /// Lets a command of this machine stand for the container's own program.
    pub fn substitute(&self, words: &[String]) -> Vec<OsString> {
        let is_own = |first: &&String| {
            self.image.is_machine
                && self.own_name.as_ref() == Some(*first)
                && self.find(first.as_ref()).is_none()
        };
        match words.first().filter(is_own) {
            Some(_) => {
                self.entry_point.iter().cloned().chain(words[1..].iter().map(Into::into)).collect()
            }
            None => words.iter().map(Into::into).collect(),
        }
    }

    /// Returns the first word of the container's `command` if that runs in place of another command of this machine.
    pub fn displacer(&self) -> Option<&str> {
        let name = self.own_name.as_deref().filter(|_| self.image.is_machine)?;
        let program = self.file_of(name.as_ref())?;
        let is_same =
            matches!(&self.entry_point[..], [only] if self.file_of(only) == Some(program));
        (!is_same).then_some(name)
    }

    /// Returns the file of a program. Links such as `/bin` give one file several paths.
    fn file_of(&self, name: &OsStr) -> Option<PathBuf> {
        self.root.find(&self.find(name)?)
    }

    /// Returns the path of a program in the container.
    fn find(&self, name: &OsStr) -> Option<PathBuf> {
        let search_path = self.variables.get(OsStr::new("PATH")).and_then(Option::as_deref);
        harness_programs::contents::find_program(&self.root, name, search_path, &self.directory)
    }

    /// Prepares the start of a command, and returns the path of its program. Errors have the words of runc.
    pub fn launch(&self, words: &[OsString], seed: u64) -> Result<(Launch, PathBuf), String> {
        let first = words.first().ok_or("no command specified")?;
        let path =
            self.find(first).ok_or_else(|| match first.as_encoded_bytes().contains(&b'/') {
                true => {
                    format!("exec: {first:?}: stat {}: no such file or directory", first.display())
                }
                false => format!("exec: {first:?}: executable file not found in $PATH"),
            })?;
        let spec = Spec {
            variables: self.variables.clone(),
            directory: Some(self.directory.clone()),
            ..Spec::new(words)
        };
        let mut launch = spec.launch(&Isolation::Namespaces).map_err(|error| error.to_string())?;
        launch.seed(seed).own_address();
        self.image.busy_limit.inspect(|limit| _ = launch.busy_limit(*limit));
        if self.image.counts_readings {
            launch.count_readings();
        }
        Ok((launch, path))
    }
}

/// Returns the reason and the message with which the kubelet or containerd would refuse to create a container.
pub(crate) fn find_obstacle(
    shared: &Shared,
    config: &ContainerConfig,
) -> Option<(&'static str, String)> {
    let image = shared.image(&config.image)?;
    if let Some(why) = users::find_violation(&image, config) {
        return Some(("CreateContainerConfigError", why));
    }
    let lengths = [
        config.command.len(),
        config.args.len(),
        image.entry_point.len(),
        image.default_args.len(),
    ];
    let why = if lengths == [0; 4] {
        "failed to generate spec: no command specified".to_owned()
    } else {
        image.user.as_ref()?;
        // The store of the run stays unused until a container starts.
        let root = create_root(Arc::new(Store::new().ok()?), &image, shared.next_number()).ok()?;
        format!(
            "failed to create containerd container: {}",
            users::find_ids(&root, &image, config).err()?
        )
    };
    Some(("CreateContainerError", why))
}

fn create_root(store: Arc<Store>, image: &Image, number: u64) -> Result<Root, String> {
    let root = Root::new(store, format!("containers/{number}"), &image.base);
    root.map_err(|error| format!("cannot create its file system: {error}"))
}

/// Returns the manifest of a container.
pub(crate) fn spec_of(config: &ContainerConfig) -> &Value {
    let lists = ["/spec/initContainers", "/spec/containers"].into_iter();
    let mut all = lists.flat_map(|list| items(&config.pod.object, list));
    all.find(|it| it["name"] == config.name).unwrap_or(&Value::Null)
}

/// Lets a privileged container change the kernel settings of its node, and lets later containers see that.
fn grant_privileges(
    shared: &Shared,
    pod: &Pod,
    config: &ContainerConfig,
    is_root: bool,
    root: &mut Root,
) -> Result<(), String> {
    let context = &spec_of(config)["securityContext"];
    let mut added = items(context, "/capabilities/add").iter().filter_map(Value::as_str);
    let is_privileged = context["privileged"] == true;
    let may_mount =
        is_privileged || added.any(|it| ["ALL", "SYS_ADMIN"].contains(&&*it.to_uppercase()));
    if !may_mount {
        root.confine();
    }
    if !items(&config.pod.object, "/spec/securityContext/sysctls").is_empty() {
        shared.warn(format!("the `sysctls` of the pod {} have no effect", key(&config.pod.object)));
    }
    let settings = Path::new("settings").join(&pod.machine);
    if !may_mount && !shared.store.path(&settings).exists() {
        return Ok(());
    }
    let copied = root.copy_kernel_settings(Some(&settings), is_privileged && is_root);
    copied.map_err(|error| format!("cannot copy the settings of the kernel: {error}"))
}

/// Mounts the volumes of the pod and of the image, and the files that every container has.
fn mount_all(
    shared: &Shared,
    pod: &Pod,
    image: &Image,
    config: &ContainerConfig,
    root: &mut Root,
    message: &Path,
) -> Result<(), String> {
    let mut mounts = Vec::new();
    for volume in &config.mounts {
        let source = volumes::source(&shared.store, &pod.machine, config, volume);
        mounts.push((source, Path::new(&volume.path), volume.is_read_only));
    }
    let is_free = |path: &Path| !config.mounts.iter().any(|it| Path::new(&it.path) == path);
    for path in image.volumes.iter().filter(|path| is_free(path)) {
        mounts.push((root.copy_folder(path), path, false));
    }
    for (source, path) in pod.files().filter(|(_, path)| is_free(Path::new(path))) {
        // containerd mounts these two, and the kubelet mounts `/etc/hosts`.
        let is_read_only =
            config.is_read_only && ["/etc/hostname", "/etc/resolv.conf"].contains(&path);
        mounts.push((Ok(source), Path::new(path), is_read_only));
    }
    if !config.message_path.is_empty() {
        let created = shared.store.write(message, "", 0o666);
        mounts.push((created.map(|()| message.to_owned()), Path::new(&config.message_path), false));
    }
    mounts.sort_by_key(|(_, path, _)| Path::new("/").join(path).iter().count());
    mounts.into_iter().try_for_each(|(source, path, is_read_only)| {
        let mounted = source.and_then(|source| root.mount(&source, path, is_read_only));
        mounted.map_err(|error| format!("error mounting a volume at {path:?}: {error}"))
    })
}

/// Makes the files of this machine those of an image for the container's user. Many programs need a name for that
/// user, and many clients would prefer the cluster in `~/.kube` to that of their pod. `folder` is new in the store.
fn adapt_machine(
    shared: &Shared,
    root: &mut Root,
    folder: &Path,
    [user, group]: [u32; 2],
    home: &str,
) -> io::Result<()> {
    shared.store.create_folder(folder.join("kube"), volumes::FOLDER_MODE)?;
    let is_own = |root: &Root, path: &Path| {
        root.find(path).is_some_and(|place| !place.starts_with(shared.store.path("")))
    };
    let settings = Path::new(home).join(".kube");
    if is_own(root, &settings) && settings.is_dir() {
        root.mount(&folder.join("kube"), &settings, false)?;
    }
    let lines = [
        ("passwd", user, format!("container:x:{user}:{group}::/:/bin/sh\n")),
        ("group", group, format!("container:x:{group}:\n")),
    ];
    for (name, number, line) in lines {
        let path = Path::new("/etc").join(name);
        if is_own(root, &path) && users::find_entry(root, &path, &number.to_string()).is_none() {
            shared.store.write(folder.join(name), line + &fs::read_to_string(&path)?, 0o644)?;
            root.mount(&folder.join(name), &path, false)?;
        }
    }
    Ok(())
}

/// The paths of this machine that a volume hides, as one at `/tmp` hides a program that was built there.
struct Kept {
    hidden: Vec<PathBuf>,
    /// The folder in which they are still visible.
    folder: &'static Path,
}

impl Kept {
    fn new(root: &mut Root, image: &Image, config: &ContainerConfig) -> io::Result<Self> {
        let words = image.entry_point.iter().map(|word| image.directory.join(word));
        let needed: Vec<_> =
            words.chain([image.directory.clone()]).filter(|it| it.exists()).collect();
        let mut hidden: Vec<_> = config.mounts.iter().map(|it| PathBuf::from(&it.path)).collect();
        hidden.retain(|mount| image.is_machine && needed.iter().any(|it| it.starts_with(mount)));
        let folder = if hidden.is_empty() { Path::new("/") } else { root.keep_base()? };
        Ok(Kept { hidden, folder })
    }

    fn path(&self, path: &Path) -> PathBuf {
        let is_hidden = self.hidden.iter().any(|it| path.starts_with(it)) && path.exists();
        // A link with a whole path would lead into the volume.
        let target = path.read_link().ok().filter(|it| is_hidden && it.is_absolute());
        if let Some(target) = target.filter(|it| self.hidden.iter().any(|top| it.starts_with(top)))
        {
            return self.path(&target);
        }
        let rest = path.strip_prefix("/").ok().filter(|_| is_hidden);
        rest.map_or_else(|| path.to_owned(), |rest| self.folder.join(rest))
    }

    /// The same for a value such as that of `PATH`.
    fn list(&self, list: &OsStr) -> OsString {
        let paths = std::env::split_paths(list).map(|path| self.path(&path));
        std::env::join_paths(paths).unwrap_or_else(|_| list.to_owned())
    }

    /// The same for a word of the entry point. In another working directory, a file needs its whole path.
    fn word(&self, image: &Image, word: &OsStr, is_moved: bool) -> OsString {
        let whole = image.directory.join(word);
        let path = if is_moved && image.is_machine && whole.is_file() {
            whole.as_path()
        } else {
            Path::new(word)
        };
        self.path(path).into()
    }
}
