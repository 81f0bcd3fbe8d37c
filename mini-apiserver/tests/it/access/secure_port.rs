//! Tests of the program's flags for TLS.

use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Request;
use mini_apiserver::tls::{Authority, Connector, KeyPair};
use serde_json::Value;

use crate::envtest::https::Client;
use crate::program::{Program, refusal};

const SECRETS: &str = "/api/v1/secrets";

/// Returns the settings of a client without a certificate, and the certificate in the kubeconfig.
fn read_kubeconfig(program: &Program) -> (Connector, KeyPair) {
    let text = std::fs::read(program.kubeconfig()).expect("a kubeconfig");
    let config: Value = serde_json::from_slice(&text).expect("JSON");
    let decode = |value: &Value| {
        String::from_utf8(STANDARD.decode(value.as_str().expect("text")).expect("base64"))
            .expect("PEM")
    };
    let authority = decode(&config["clusters"][0]["cluster"]["certificate-authority-data"]);
    let user = &config["users"][0]["user"];
    let pair =
        KeyPair::new(decode(&user["client-certificate-data"]), decode(&user["client-key-data"]));
    (Connector::new(authority.as_bytes()).expect("a bundle"), pair.expect("a pair"))
}

/// Returns the status and the message of a GET that also claims to come from an administrator.
async fn get(
    program: &Program,
    tls: &Connector,
    pair: Option<&KeyPair>,
    path: &str,
) -> (u16, String) {
    let tls =
        pair.map_or(Ok(tls.clone()), |pair| tls.clone().with_certificate(pair)).expect("a pair");
    let request = Request::get(path).header("x-remote-user", "admin");
    let sent = Client::new(program.address(), Some(tls)).send(request, String::new()).await;
    let (status, body) = sent.expect("a response");
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    (status, body["message"].as_str().unwrap_or_default().to_string())
}

fn write(dir: &Path, name: &str, text: impl AsRef<[u8]>) -> String {
    std::fs::write(dir.join(name), text).expect("a file");
    dir.join(name).display().to_string()
}

#[tokio::test]
async fn only_certificates_of_the_client_authority_name_users() {
    let dir = tempfile::tempdir().expect("a folder");
    let [known, other] = [(); 2].map(|()| Authority::new("users").expect("a key"));
    let saved_on_windows = format!("\u{feff}{}", known.certificate().replace('\n', "\r\n"));
    let file = write(dir.path(), "ca.crt", saved_on_windows);
    let program = Program::start("authority", &["--no-nodes", "--client-ca-file", &file]);
    let (tls, admin) = read_kubeconfig(&program);
    assert_eq!(get(&program, &tls, Some(&admin), SECRETS).await.0, 200);
    for (pair, status, expected) in [
        (known.client("root", Some("system:masters")).ok(), 200, ""),
        (known.client("ann", None).ok(), 403, "User \"ann\" cannot list"),
        (None, 403, "User \"system:anonymous\" cannot list"),
        (other.client("root", Some("system:masters")).ok(), 401, "Unauthorized"),
        (known.server(&["root"]).ok(), 401, "Unauthorized"),
    ] {
        let (found, message) = get(&program, &tls, pair.as_ref(), SECRETS).await;
        assert!(found == status && message.contains(expected), "{found} {message}");
    }
    let stranger = Connector::new(other.certificate().as_bytes()).expect("a bundle");
    let sent =
        Client::new(program.address(), Some(stranger)).send(Request::get("/"), String::new()).await;
    assert!(sent.unwrap_err().to_string().ends_with("certificate signed by unknown authority"));

    let mut plain = std::net::TcpStream::connect(program.address()).expect("it listens");
    plain.write_all(b"GET /api HTTP/1.1\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    plain.read_to_string(&mut answer).expect("an answer");
    assert!(answer.ends_with("Client sent an HTTP request to an HTTPS server.\n"), "{answer}");
}

#[tokio::test]
async fn kubeconfig_outlasts_a_restart_with_the_same_certificate_folder() {
    let dir = tempfile::tempdir().expect("a folder");
    let dir = dir.path().join("new").display().to_string();
    let program = Program::start("kept-first", &["--no-nodes", "--cert-dir", &dir]);
    let (tls, admin) = read_kubeconfig(&program);
    let mode = std::fs::metadata(program.kubeconfig()).expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(get(&program, &tls, None, "/healthz").await.0, 200);
    drop(program);
    for closed in ["--anonymous-auth=false", "--authorization-mode=AlwaysAllow"] {
        let program = Program::start("kept-second", &["--no-nodes", "--cert-dir", &dir, closed]);
        assert_eq!(get(&program, &tls, Some(&admin), SECRETS).await.0, 200);
        assert_eq!(get(&program, &tls, None, "/healthz").await.0, 401);
    }
}

/// The stored certificates are valid until the year 4096.
#[tokio::test]
async fn certificate_folder_of_an_earlier_release_is_used_unchanged() {
    for release in [
        "1ebddd0d", "4fa67815", "5541c591", "d660433d", "0be81dd9", "f07761f2", "bcf7ca48",
        "2bf18f98",
    ] {
        let stored = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join(format!("tests/stored/{release}-certificates"));
        let names = [
            "apiserver.crt",
            "apiserver.key",
            "mini-apiserver-admin.crt",
            "mini-apiserver-admin.key",
        ];
        let read =
            |dir: &Path| names.map(|name| std::fs::read_to_string(dir.join(name)).expect(name));
        let dir = tempfile::tempdir().expect("a folder");
        for (name, text) in names.iter().zip(read(&stored)) {
            write(dir.path(), name, text);
        }
        let folder = dir.path().display().to_string();
        let program = Program::start("kept-stored", &["--no-nodes", "--cert-dir", &folder]);
        let [server, _, certificate, key] = read(&stored);
        let tls = Connector::new(server.as_bytes()).expect("a bundle");
        let admin = KeyPair::new(certificate, key).expect("a pair");
        assert_eq!(get(&program, &tls, Some(&admin), SECRETS).await.0, 200);
        assert_eq!(read(dir.path()), read(&stored));
    }
}

#[test]
fn bad_file_is_refused_with_its_flag_and_the_cause() {
    let dir = tempfile::tempdir().expect("a folder");
    let authority = Authority::new("test").expect("a key");
    let [pair, other] = [(); 2].map(|()| authority.server(&["localhost"]).expect("valid"));
    let file = |name: &str, text: &str| write(dir.path(), name, text);
    let (certificate, key) = (file("crt", &pair.certificate), file("key", &pair.key));
    let (foreign, cut) = (file("foreign", &other.key), file("cut", &pair.certificate[..200]));
    let garbage = file("garbage", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n");
    let wide = write(dir.path(), "wide", b"\xff\xfea\0,\0");
    let absent = dir.path().join("absent").display().to_string();
    for (flag, file, expected) in [
        ("--tls-cert-file", &key, "failed to find any PEM data in certificate input"),
        ("--tls-cert-file", &cut, "failed to find any PEM data in certificate input"),
        ("--tls-cert-file", &absent, "No such file"),
        ("--tls-private-key-file", &certificate, "failed to find PEM block"),
        ("--tls-private-key-file", &garbage, "failed to parse private key"),
        ("--tls-private-key-file", &foreign, "private key does not match public key"),
        ("--client-ca-file", &key, "unable to load root certificates"),
        ("--token-auth-file", &key, "line 1: must have at least 3 columns"),
        ("--token-auth-file", &wide, "expected UTF-8 text"),
        ("--service-account-key-file", &garbage, "does not contain any valid RSA or ECDSA"),
        ("--service-account-signing-key-file", &certificate, "failed to find PEM block"),
    ] {
        let good = ["--tls-cert-file", &certificate, "--tls-private-key-file", &key];
        let message = refusal(&[&good[..], &[flag, file]].concat());
        assert!(
            message.contains(&format!("{flag} {file}: ")) && message.contains(expected),
            "{message}"
        );
    }
    let message = refusal(&["--disable-admission-plugins=ServiceAcount"]);
    assert!(message.contains("plugin \"ServiceAcount\" is unknown"), "{message}");
}

#[tokio::test]
async fn default_port_refuses_requests_without_credentials() {
    let program = Program::start("default-port", &["--no-nodes"]);
    let (tls, admin) = read_kubeconfig(&program);
    assert_eq!(get(&program, &tls, Some(&admin), SECRETS).await.0, 200);
    assert_eq!(get(&program, &tls, None, SECRETS).await.0, 403);
    for (name, value, status) in
        [("impersonate-user", "admin", 403), ("authorization", "Bearer admin", 401)]
    {
        let client = Client::new(program.address(), Some(tls.clone()));
        let sent = client.send(Request::get(SECRETS).header(name, value), String::new()).await;
        assert_eq!(sent.expect("a response").0, status, "{name}");
    }
    let mut plain = std::net::TcpStream::connect(program.address()).expect("it listens");
    plain.write_all(format!("GET {SECRETS} HTTP/1.1\r\n\r\n").as_bytes()).expect("it reads");
    let response = std::io::read_to_string(plain).expect("a response");
    assert!(response.contains(" 400 Bad Request"), "{response}");
}

/// Returns the listening sockets of a program: the hexadecimal address for TCP, or a Unix socket's flags.
fn listeners(program: &Program) -> Vec<String> {
    let process = Path::new("/proc").join(program.id().to_string());
    let descriptors = process.join("fd").read_dir().expect("it runs").flatten();
    let own = Vec::from_iter(descriptors.filter_map(|entry| entry.path().read_link().ok()));
    let mut found = Vec::new();
    for (table, listening, address, inode) in
        [("tcp", "0A", 1, 9), ("tcp6", "0A", 1, 9), ("unix", "00010000", 3, 6)]
    {
        let text = std::fs::read_to_string(process.join("net").join(table)).unwrap_or_default();
        for line in text.lines().skip(1) {
            let columns = Vec::from_iter(line.split_whitespace());
            let socket = format!("socket:[{}]", columns[inode]);
            if columns[3] == listening && own.contains(&socket.into()) {
                found.push(columns[address].to_owned());
            }
        }
    }
    found
}

#[tokio::test]
async fn embedded_etcd_and_nodes_have_no_port_of_their_own() {
    let dir = tempfile::tempdir().expect("a folder");
    let data = dir.path().display().to_string();
    for arguments in [&[][..], &["--data-dir", &data], &["--insecure-port=0"]] {
        let program = Program::start("one-port", arguments);
        let (tls, admin) = read_kubeconfig(&program);
        while get(&program, &tls, Some(&admin), "/api/v1/nodes/node-3").await.0 != 200 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let loopback = u32::from_ne_bytes([127, 0, 0, 1]);
        assert_eq!(
            listeners(&program),
            [format!("{loopback:08X}:{:04X}", program.address().port())]
        );
    }
}

#[tokio::test]
async fn credentials_outlast_a_restart_with_the_same_data_directory() {
    let dir = tempfile::tempdir().expect("a folder");
    let data = dir.path().display().to_string();
    let start =
        |more: &[&str]| Program::start("kept-data", &[&["--data-dir", &data], more].concat());
    let (tls, admin) = read_kubeconfig(&start(&[]));
    assert_eq!(get(&start(&[]), &tls, Some(&admin), SECRETS).await.0, 200);
    let moved = start(&["--bind-address=127.0.0.3"]);
    let (tls, _) = read_kubeconfig(&moved);
    assert_eq!(get(&moved, &tls, Some(&admin), SECRETS).await.0, 200, "it covers the address");
}

#[tokio::test]
async fn namespaces_from_a_start_without_tls_get_the_certificate() {
    const ROOT: &str = "/api/v1/namespaces/default/configmaps/kube-root-ca.crt";
    let dir = tempfile::tempdir().expect("a folder");
    let arguments = ["--no-nodes", "--data-dir", dir.path().to_str().expect("UTF-8")];
    let program = Program::plain("root-first", &arguments);
    let (_env, client) = program.client().await;
    while client.get(ROOT).await.is_err() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    drop(program);
    let program = Program::start("root-second", &arguments);
    let (tls, admin) = read_kubeconfig(&program);
    let client = Client::new(program.address(), tls.with_certificate(&admin).ok());
    let published = loop {
        let (_, map) = client.send(Request::get(ROOT), String::new()).await.expect("a response");
        let mut map: Value = serde_json::from_slice(&map).expect("JSON");
        if map["data"]["ca.crt"] != "" {
            break map["data"]["ca.crt"].take();
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    let trusting = Connector::new(published.as_str().expect("text").as_bytes()).expect("a bundle");
    assert_eq!(get(&program, &trusting, Some(&admin), SECRETS).await.0, 200);
}

#[test]
fn release_without_tls_needs_the_flag_for_plain_http() {
    let dir = tempfile::tempdir().expect("a folder");
    let data = dir.path().join("data");
    let old = ["--version-profile=1.7", "--data-dir", data.to_str().expect("UTF-8")];
    for flags in [&[][..], &["--port=0"], &["--secure-port=0", "--insecure-port=0"]] {
        let message = refusal(&[&old, flags].concat());
        assert!(
            message.contains("Kubernetes 1.7") && message.contains("--insecure-port"),
            "{message}"
        );
        assert!(!data.exists());
    }
}

#[test]
fn plain_port_gets_a_warning() {
    // With this directory the program ends before it serves a request.
    let start = |flags: &[&str]| refusal(&[&["--data-dir", "/dev/null/none"], flags].concat());
    assert!(start(&["--insecure-port=0"]).contains("has no authentication"));
    assert!(!start(&[]).contains("warning"));
}
