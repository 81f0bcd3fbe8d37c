//! A set-up that cannot work names its cause.

use anatomy_cluster::{Postgres, Program, Redis, Sim, sim};

use crate::{assert_contains, rerun, secs, shell};

fn message(program: impl Into<Program>) -> String {
    let program = program.into();
    let test = async |sim: Sim| {
        sim.program("db", &program).await;
        Ok(())
    };
    sim().cpu_limit(secs(1)).try_run(test).unwrap_err().message
}

#[test]
fn errors_name_the_program() {
    require!();
    assert_eq!(
        message(Program::new("postgress")),
        "cannot run postgress on db: postgress is not on the PATH"
    );
    assert_eq!(
        message(Program::new("./Cargo.toml")),
        "cannot run Cargo.toml on db: ./Cargo.toml is not an executable file"
    );
    assert_eq!(
        message(shell("true").current_dir("missing")),
        "cannot run sh on db: its working directory /data/missing does not exist"
    );
    assert_eq!(
        message(shell("echo no config; exit 3")),
        "db returned an error: sh has ended with exit status 3, after printing: no config"
    );
    assert_eq!(
        message(shell(r"seq 9; printf '\033[31mred\n\n'; exit 1")),
        "db returned an error: sh has ended with exit status 1, after printing:\n  5\n  6\n  7\n  8\n  9\n  red"
    );
    assert_eq!(
        message(shell("true").prepare(shell("echo no space; exit 1"))),
        "cannot run sh on db: the preparation by sh has ended with exit status 1\n  no space"
    );
    assert_contains(
        message(shell("true").prepare(shell("sleep 9999"))),
        "has not ended within 600s",
    );
}

#[test]
fn program_that_is_never_ready_is_explained() {
    require!();
    fn listen_privately() {
        _ = std::net::TcpListener::bind("127.0.0.1:8080").unwrap().accept();
    }
    let private = Program::function(listen_privately);
    assert_contains(
        message(shell("sleep 9999")),
        "waits for the start of db, but it listens on no TCP port",
    );
    assert_contains(
        message(&private),
        "only on 127.0.0.1:8080, which other hosts cannot reach. Make it listen on 0.0.0.0",
    );
    assert_contains(message(private.port(80)), "it listens on 127.0.0.1:8080, but not on port 80");
}

#[test]
fn test_itself_cannot_run_a_program() {
    require!();
    let failure = sim().try_run(async |sim| shell("true").run(&sim.env()).await).unwrap_err();
    assert_contains(failure, "the test itself cannot run a program; use `sim.client`");
}

#[test]
fn missing_server_names_its_package() {
    if std::env::var_os("CHILD").is_some() {
        return println!("{}\n{}", message(Redis::new()), message(Postgres::new()));
    }
    require!("unshare");
    // A mount namespace hides Debian's directory.
    let child = rerun("errors::missing_server_names_its_package", "");
    let mut unshare = std::process::Command::new("unshare");
    let script = r#"mount -t tmpfs none /usr/lib/postgresql; PATH=/missing CHILD= exec "$@""#;
    unshare
        .args(["-Urm", "sh", "-c", script, "sh"])
        .arg(child.get_program())
        .args(child.get_args());
    let output = String::from_utf8(unshare.output().unwrap().stdout).unwrap();
    assert_contains(&output, "Redis is not installed; install the Debian package `redis-server`");
    assert_contains(
        &output,
        "PostgreSQL is not installed; install the Debian package `postgresql`",
    );
}

#[test]
fn missing_user_namespaces_name_the_remedy() {
    if std::env::var_os("CHILD").is_some() {
        return println!("{}", message(shell("true")));
    }
    require!("unshare");
    let child = rerun("errors::missing_user_namespaces_name_the_remedy", "");
    let mut unshare = std::process::Command::new("unshare");
    // The limit applies only inside the new namespace.
    let script = r#"echo 0 > /proc/sys/user/max_user_namespaces; CHILD= exec "$@""#;
    unshare.args(["-Ur", "sh", "-c", script, "sh"]).arg(child.get_program()).args(child.get_args());
    let output = String::from_utf8(unshare.output().unwrap().stdout).unwrap();
    assert_contains(&output, "cannot run sh on db: virtual time needs user namespaces");
    assert_contains(&output, "in Docker, add");
}

#[test]
#[should_panic = "is not a file on the disk"]
fn file_outside_of_the_disk_is_refused() {
    _ = shell("true").file("../etc/passwd", "");
}

#[test]
fn abort_is_reported_as_such() {
    require!();
    assert_contains(message(Program::function(|| -> () { std::process::abort() })), "SIGABRT");
}
