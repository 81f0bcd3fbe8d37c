//! The file system, the user, the variables and the command line of a container.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_vtime::{Error, Isolation, Launch, Root};
use mini_apiserver::kubelet::engine::ContainerConfig;
use mini_apiserver::rest_client::accessors::items;
use serde_json::Value;

use crate::image::Image;
use crate::pod::Pod;
use crate::shared::Shared;
use crate::volumes;

/// The user of a command under `runAsNonRoot`: that of the distroless images.
const NON_ROOT: u32 = 65532;

/// What the programs of a container have in common.
pub(crate) struct Program {
    image: Arc<Image>,
    pub root: Arc<Root>,
    /// The user and the group.
    pub ids: [u32; 2],
    /// The file of the termination message, in the store.
    pub message: PathBuf,
    variables: BTreeMap<OsString, OsString>,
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
        let root = Root::new(shared.store.clone(), format!("containers/{number}"), &image.base);
        let mut root = root.map_err(|error| format!("cannot create its file system: {error}"))?;
        let kept = Kept::new(&mut root, &image, config).map_err(|error| error.to_string())?;
        let directory = config.directory.as_ref().map(|it| Path::new("/").join(it));
        let directory = directory.unwrap_or_else(|| kept.path(&image.directory));
        mount_all(shared, pod, config, &mut root, &message)?;
        let created = root.create_folder(&directory);
        if root.find(&directory).is_none() {
            created.map_err(|error| format!("mkdir {}: {error}", directory.display()))?;
        }
        if config.is_read_only {
            root.freeze();
        }
        let (ids, home) = find_user(&root, &image, config)?;
        grant_privileges(shared, pod, config, ids[0] == 0, &mut root)?;
        if image.is_machine {
            let folder = volumes::pod_folder(pod.uid()).join(format!("user-{number}"));
            adapt_machine(shared, &mut root, &folder, ids, &home)
                .map_err(|error| format!("cannot create the files of its user: {error}"))?;
        }
        let mut variables = image.variables.clone();
        variables.entry("PATH".into()).and_modify(|list| *list = kept.list(list));
        variables.entry("HOME".into()).or_insert(home.into());
        variables.insert("HOSTNAME".into(), (&pod.config.hostname).into());
        variables.extend(
            config.variables.iter().map(|(name, it)| (OsString::from(name), OsString::from(it))),
        );
        if let Some((name, _)) = config.variables.iter().find(|(_, it)| it.contains('\0')) {
            return Err(format!("the variable {name} contains a null byte"));
        }
        for (name, value) in &image.overrides {
            match value {
                Some(value) => variables.insert(name.clone(), kept.list(value)),
                None => variables.remove(name),
            };
        }
        let is_moved = config.directory.is_some();
        let entry_point =
            image.entry_point.iter().map(|it| kept.word(&image, it, is_moved)).collect();
        let (root, own_name) = (Arc::new(root), config.command.first().cloned());
        Ok(Program { image, root, ids, message, variables, directory, entry_point, own_name })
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
        let program = self.find(name.as_ref())?;
        let is_same = matches!(&self.entry_point[..], [only] if self.find(only).is_some_and(|it| it == program));
        (!is_same).then_some(name)
    }

    /// Returns the path of a program in the container.
    fn find(&self, name: &OsStr) -> Option<PathBuf> {
        let is_program = |path: &PathBuf| {
            let file = self.root.find(path).and_then(|place| place.metadata().ok());
            file.is_some_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
        };
        let folders = match name.as_encoded_bytes().contains(&b'/') {
            true => vec![PathBuf::new()],
            false => std::env::split_paths(self.variables.get(OsStr::new("PATH"))?).collect(),
        };
        folders.into_iter().map(|folder| self.directory.join(folder).join(name)).find(is_program)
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
        let launch = Launch::new(words, &Isolation::Namespaces);
        let mut launch = launch.map_err(|error: Error| error.to_string())?;
        launch.env_clear().directory(&self.directory).seed(seed).own_address();
        self.variables.iter().for_each(|(name, value)| _ = launch.env(name, value));
        self.image.busy_limit.inspect(|limit| _ = launch.busy_limit(*limit));
        Ok((launch, path))
    }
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
    let settings = Path::new("settings").join(&pod.machine);
    if !may_mount && !shared.store.path(&settings).exists() {
        return Ok(());
    }
    let copied = root.copy_kernel_settings(Some(&settings), is_privileged && is_root);
    copied.map_err(|error| format!("cannot copy the settings of the kernel: {error}"))
}

fn mount_all(
    shared: &Shared,
    pod: &Pod,
    config: &ContainerConfig,
    root: &mut Root,
    message: &Path,
) -> Result<(), String> {
    let mut mount = |source: io::Result<PathBuf>, path: &str, is_read_only| {
        let mounted = source.and_then(|source| root.mount(&source, Path::new(path), is_read_only));
        mounted.map_err(|error| format!("error mounting a volume at {path:?}: {error}"))
    };
    for volume in &config.mounts {
        let source = volumes::source(&shared.store, &pod.machine, pod.uid(), volume);
        mount(source, &volume.path, volume.is_read_only)?;
    }
    let is_free =
        |path: &str| !config.mounts.iter().any(|it| Path::new(&it.path) == Path::new(path));
    for (source, path) in pod.files().filter(|(_, path)| is_free(path)) {
        mount(Ok(source), path, false)?;
    }
    if config.message_path.is_empty() {
        return Ok(());
    }
    let created = shared.store.write(message, "", 0o666);
    mount(created.map(|()| message.to_owned()), &config.message_path, false)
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
        if is_own(root, &path) && find_entry(root, &path, &number.to_string()).is_none() {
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

/// Returns the fields of a line of `/etc/passwd` or `/etc/group`. They begin with a name, a password and a number.
fn find_entry(root: &Root, file: &Path, name: &str) -> Option<Vec<String>> {
    let text = fs::read_to_string(root.find(file)?).ok()?;
    let mut lines = text.lines().map(|line| line.split(':').map(str::to_owned).collect::<Vec<_>>());
    lines.find(|it| it[0] == name || it.get(2).is_some_and(|number| number == name))
}

/// Returns the numbers of the container's user and group, and its home.
fn find_user(
    root: &Root,
    image: &Image,
    config: &ContainerConfig,
) -> Result<([u32; 2], String), String> {
    let find = |file: &str, name: &str| find_entry(root, Path::new(file), name);
    let number = |file, name: &str| -> Result<u32, String> {
        let number = name.parse().ok().or_else(|| find(file, name)?.get(2)?.parse().ok());
        number.ok_or_else(|| format!("unable to find {name} in {file}"))
    };
    let is_guessed = config.is_non_root && image.user.is_none();
    let default = if is_guessed { format!("{NON_ROOT}:{NON_ROOT}") } else { "0".to_owned() };
    let own = config.user.map(|user| user.to_string()).or(image.user.clone()).unwrap_or(default);
    let (user, group) =
        own.split_once(':').map_or((&*own, None), |(user, group)| (user, Some(group)));
    let (user, entry) =
        (number("/etc/passwd", user)?, find("/etc/passwd", user).unwrap_or_default());
    if config.is_non_root && user == 0 {
        return Err("container has runAsNonRoot and image will run as root".to_owned());
    }
    let group = group.or(entry.get(3).map(String::as_str)).unwrap_or("0");
    let group = config.group.map_or_else(|| number("/etc/group", group), Ok)?;
    Ok(([user, group], entry.get(5).cloned().unwrap_or_else(|| "/".to_owned())))
}
