//! Tests the modes and owners of the program's files, and its limits of disk and connections.

use std::fs::{self, File, Permissions};
use std::io::{BufRead, BufReader, Read};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::{TempDir, tempdir};

/// The program, whose working directory and temporary directory are the same.
struct Run {
    child: Child,
    /// The printed path, which is empty if the program has ended.
    kubeconfig: PathBuf,
}

impl Run {
    /// Starts the program after the shell command `setup`.
    fn start(dir: &TempDir, setup: &str, flags: &str) -> Run {
        let mut child = Command::new("sh")
            .args(["-c", &format!("umask 022; {setup}\nexec \"$0\" --no-nodes {flags}")])
            .arg(env!("CARGO_BIN_EXE_mini-apiserver"))
            .current_dir(dir)
            .env("TMPDIR", dir.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().expect("a pipe")).read_line(&mut line).expect("text");
        Run { child, kubeconfig: line.trim().trim_start_matches("export KUBECONFIG=").into() }
    }

    /// Ends the program and returns its messages.
    fn end(&mut self) -> String {
        self.child.kill().expect("it is a child");
        self.child.wait().expect("it ends");
        std::io::read_to_string(self.child.stderr.take().expect("a pipe")).expect("text")
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill();
    }
}

/// Returns a path and all below it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let below = path.read_dir().into_iter().flatten();
    let below = below.flat_map(|entry| tree(&entry.expect("an entry").path()));
    below.chain([path.to_owned()]).collect()
}

fn is_open(path: &Path) -> bool {
    path.metadata().expect("it exists").mode() & 0o077 != 0
}

#[test]
fn new_and_older_secrets_belong_to_their_user_alone() {
    let dir = tempdir().expect("a directory");
    let flags = "--secure-port 0 --data-dir data --cert-dir certs --kubeconfig config";
    let secrets = || {
        let files = ["config", "certs/apiserver.key", "certs/mini-apiserver-admin.key"];
        [tree(&dir.path().join("data")), files.map(|file| dir.path().join(file)).into()].concat()
    };
    let messages = Run::start(&dir, "", flags).end();
    assert!(!messages.contains("changed"), "{messages}");
    assert_eq!(secrets().into_iter().find(|path| is_open(path)), None);

    for path in secrets() {
        fs::set_permissions(path, Permissions::from_mode(0o755)).expect("it exists");
    }
    fs::write(dir.path().join("config"), "kind: Config").expect("room");
    let opened_before = File::open(dir.path().join("config")).expect("it exists");
    let messages = Run::start(&dir, "", flags).end();
    for place in [
        "permissions in data,",
        "modes in data/etcd,",
        "permissions in certs,",
        "the mode of config",
    ] {
        assert!(messages.contains(&format!("changed {place}")), "{place}\n{messages}");
    }
    assert_eq!(secrets().into_iter().find(|path| is_open(path)), None);
    assert_eq!(std::io::read_to_string(opened_before).expect("text"), "kind: Config");
}

#[test]
fn default_kubeconfig_and_certificates_beside_the_data_belong_to_their_user_alone() {
    let dir = tempdir().expect("a directory");
    let run = Run::start(&dir, "umask 0", "--port 0 --data-dir data");
    let files = tree(&dir.path().join("data"));
    let open = Vec::from_iter(files.iter().filter(|path| is_open(path)));
    assert!(open.iter().all(|path| path.extension() == Some("crt".as_ref())), "{open:?}");
    assert!(files.iter().any(|path| path.ends_with("mini-apiserver-admin.key")));
    assert!(!is_open(&run.kubeconfig));
}

#[test]
fn missing_directories_of_the_kubeconfig_are_created_for_their_user_alone() {
    let dir = tempdir().expect("a directory");
    let mut run = Run::start(&dir, "mkdir home", "--port 0 --kubeconfig home/.kube/test/config");
    let messages = run.end();
    assert!(run.kubeconfig.is_file(), "{messages}");
    for (path, mode) in [("home", 0o755), ("home/.kube", 0o700), ("home/.kube/test", 0o700)] {
        let found = dir.path().join(path).metadata().expect("it exists").mode();
        assert_eq!(found & 0o777, mode, "{path}");
    }
}

/// A kubeconfig with another cluster, and with a user that an earlier start has written.
const KUBECONFIG: &str = "\
apiVersion: v1
kind: Config
current-context: work
preferences: {colors: true}
clusters: [{name: work, cluster: {server: 'https://work.example', certificate-authority: ca.crt}}]
contexts: [{name: work, context: {cluster: work, user: mine, namespace: '007'}}]
users:
- {name: mini-apiserver, user: {token: stale}}
- {name: mine, user: {token: made-up, exec: {command: login, args: ['yes', '1e3', ''], env: null}}}
";

#[test]
fn existing_kubeconfig_keeps_the_entries_of_others() {
    let parse = |bytes: &[u8]| apimachinery::yaml::parse(bytes, &mut Vec::new()).expect("YAML");
    let before = parse(KUBECONFIG.as_bytes());
    let utf16 = format!("\u{feff}{KUBECONFIG}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [
        KUBECONFIG.into(),
        format!("\u{feff}# mine\n---\n{KUBECONFIG}---\n").replace('\n', "\r\n").into_bytes(),
        before.to_string().into_bytes(),
        utf16,
    ] {
        let dir = tempdir().expect("a directory");
        fs::write(dir.path().join("config"), &content).expect("room");
        for _ in 0..2 {
            let run = Run::start(&dir, "ln -sf config link", "--port 0 --kubeconfig link");
            assert!(run.kubeconfig.is_symlink() && !is_open(&run.kubeconfig));
        }
        let written = fs::read(dir.path().join("config")).expect("it exists");
        assert_eq!(written[0] == b'{', content[0] == b'{', "it keeps its format");
        let (mut after, mut expected) = (parse(&written), before.clone());
        let own = after["users"][0]["user"].take();
        assert!(own["client-key-data"].is_string() && own["token"].is_null(), "{own}");
        for list in ["clusters", "contexts"] {
            let added = after[list].as_array_mut().and_then(Vec::pop).expect("an entry");
            assert_eq!(added["name"], "mini-apiserver");
        }
        expected["users"][0]["user"].take();
        expected["current-context"] = "mini-apiserver".into();
        assert_eq!(after, expected);
    }
}

#[test]
fn kubeconfig_is_treated_as_kubectl_treats_it() {
    let dir = tempdir().expect("a directory");
    let [config, lock] = ["config", "config.lock"].map(|name| dir.path().join(name));
    let content = "contexts: [{name: mini-apiserver, context: {namespace: shop}}]";
    fs::write(&config, content).and_then(|()| fs::write(&lock, "")).expect("room");
    let messages = Run::start(&dir, "", "--port 0 --kubeconfig config").end();
    assert!(messages.contains("kubectl is changing it"), "{messages}");
    assert_eq!(fs::read_to_string(&config).expect("it exists"), content);

    Run::start(&dir, "rm config.lock", "--port 0 --kubeconfig config").end();
    let written = apimachinery::yaml::parse(&fs::read(config).expect("it exists"), &mut Vec::new())
        .expect("YAML");
    let context = &written["contexts"][0]["context"];
    assert_eq!([&context["namespace"], &context["cluster"]], ["shop", "mini-apiserver"]);
    assert!(!lock.exists());
}

#[test]
fn file_that_would_lose_content_is_refused_as_a_kubeconfig() {
    for (content, cause) in [
        ("my notes".to_owned(), "no `kind: Config`"),
        ("[1]".to_owned(), "no `kind: Config`"),
        ("kind: Secret\ndata: {}".to_owned(), "no `kind: Config`"),
        ("kind: Config\nusers: {mine: made-up}".to_owned(), "`users` is not a list"),
        (KUBECONFIG.replace("true}", "true"), "yaml: line"),
        (format!("{KUBECONFIG}{KUBECONFIG}"), "already set"),
        (format!("{KUBECONFIG}---\n{KUBECONFIG}"), "more than one YAML document"),
    ] {
        let dir = tempdir().expect("a directory");
        fs::write(dir.path().join("config"), &content).expect("room");
        let mut run = Run::start(&dir, "", "--port 0 --kubeconfig config");
        assert_eq!(run.kubeconfig, Path::new(""), "{content}");
        let messages = run.end();
        assert!(messages.contains("config: cannot add") && messages.contains(cause), "{messages}");
        assert_eq!(fs::read_to_string(dir.path().join("config")).expect("it exists"), content);
    }
}

#[test]
fn certificates_that_everyone_could_replace_are_protected() {
    let (dir, flags) = (tempdir().expect("a directory"), "--secure-port 0 --cert-dir certs");
    Run::start(&dir, "", flags).end();
    let messages = Run::start(&dir, "chmod -R a+rwX certs", flags).end();
    assert!(messages.contains("changed the mode of certs,"), "{messages}");
    for path in tree(&dir.path().join("certs")) {
        assert_eq!(path.metadata().expect("it exists").mode() & 0o022, 0, "{path:?}");
    }
}

#[test]
fn printed_path_of_the_kubeconfig_works_in_another_shell() {
    let dir = tempdir().expect("a directory");
    let run = Run::start(&dir, "", "--kubeconfig 'my config'");
    let script = format!("export KUBECONFIG={}; test -f \"$KUBECONFIG\"", run.kubeconfig.display());
    let status = Command::new("sh").args(["-c", &script]).current_dir("/").status();
    assert!(status.expect("a shell").success(), "{script}");
}

#[test]
fn kubeconfig_keeps_its_path_unless_another_user_owns_that_file() {
    let dir = tempdir().expect("a directory");
    let free = TcpListener::bind("127.0.0.3:0").and_then(|it| it.local_addr()).expect("a port");
    let flags = format!("--bind-address 127.0.0.3 --port {}", free.port());
    let usual = dir.path().join(format!("mini-apiserver-{}.kubeconfig", free.port()));
    for _ in 0..2 {
        let mut run = Run::start(&dir, "", &flags);
        let messages = run.end();
        assert!(run.kubeconfig == usual && !is_open(&usual), "{messages}");
    }

    fs::write(&usual, "foreign").expect("room");
    let chown = std::os::unix::fs::chown(&usual, Some(65_533), None);
    if !test_support::is_available("root to change a file's owner", &chown) {
        return;
    }
    let mut run = Run::start(&dir, "", &flags);
    let messages = run.end();
    assert!(messages.contains("belongs to another user"), "{messages}");
    assert!(run.kubeconfig != usual && !is_open(&run.kubeconfig));
    assert_eq!(fs::read_to_string(&usual).expect("it exists"), "foreign");
}

#[test]
fn first_start_without_room_on_the_disk_does_not_stop_the_next() {
    let flags = "--secure-port 0 --data-dir data --cert-dir certs";
    // A block of 512 bytes holds a key but no certificate, and 16 hold the first part of the log.
    let limits = [0, 1, 16].map(|blocks| format!("trap '' XFSZ; ulimit -f {blocks}"));
    let left_by_an_earlier_release = "mkdir certs; touch certs/apiserver.key; exit".to_owned();
    for setup in limits.into_iter().chain([left_by_an_earlier_release]) {
        let dir = tempdir().expect("a directory");
        assert_eq!(Run::start(&dir, &setup, flags).kubeconfig, Path::new(""), "{setup}");
        let mut run = Run::start(&dir, "", flags);
        let messages = run.end();
        assert!(run.kubeconfig.is_file(), "{setup}\n{messages}");
        assert_eq!(tree(&dir.path().join("certs")).len(), 5, "two pairs in their directory");
    }
}

#[test]
fn connections_above_the_limit_get_one_warning() {
    let dir = tempdir().expect("a directory");
    let mut run = Run::start(&dir, "ulimit -n 64", "--port 0");
    let config = fs::read(&run.kubeconfig).expect("a kubeconfig");
    let config: serde_json::Value = serde_json::from_slice(&config).expect("JSON");
    let url = config["clusters"][0]["cluster"]["server"].as_str().expect("a server");
    let address = url.trim_start_matches("https://");
    let connect = |_| TcpStream::connect(address).expect("the kernel accepts it");
    let mut idle: Vec<TcpStream> = (0..40).map(connect).collect();
    let _ = idle[39].read_to_end(&mut Vec::new());
    let (messages, warning) = (run.end(), format!("limit of 32 connections to {address}:"));
    assert_eq!(messages.matches(&warning).count(), 1, "{messages}");
}
