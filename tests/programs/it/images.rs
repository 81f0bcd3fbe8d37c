//! Images and Compose files. `tests/programs/images/build` makes the images, and `ANATOMY_IMAGES` names their directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anatomy_cluster::{Chaos, Program, Result, Sim, sim};
use tokio::time::{sleep, timeout};

use crate::postgres::installed;
use crate::warm::{assert_warm, verify};
use crate::{assert_contains, secs};

const COMPOSE: &str = "docker-compose";

fn images() -> PathBuf {
    std::env::var_os("ANATOMY_IMAGES").unwrap_or_default().into()
}

fn has_images() -> bool {
    test_support::is_met(images().join("postgres").exists(), "the images from `.ci/packages`")
}

macro_rules! require_images {
    ($($program:expr),*) => {
        require!($($program),*);
        if !has_images() {
            return;
        }
    };
}

async fn sh(sim: Sim, host: &str, script: &str) -> Result<String> {
    sim.exec(host, ["sh", "-c", script]).await
}

/// Returns the output of a script in an image that has `gosu`, `setpriv` and several users.
fn in_image(program: Program, script: &str) -> String {
    let program = program.entry_point(["bash", "-c", script]);
    let run = sim().run(async |sim| {
        let program = program.clone();
        sim.client("app", async move |env| program.output(&env).await).await
    });
    Vec::from_iter(run.value.split_whitespace()).join(" ")
}

#[test]
fn entry_point_can_change_owners_and_become_another_user() {
    require_images!();
    let image = || Program::image("redis");
    for (script, expected) in [
        ("id -un; pwd; echo $HOME ${LANG-unset}", "root /data /root unset"),
        (
            "chown redis . && gosu redis sh -c 'id; stat -c %U .'",
            "uid=998(redis) gid=998(redis) groups=998(redis) redis",
        ),
        ("setpriv --reuid 33 --regid 33 --groups 998 --bounding-set=-all id -G", "33 998"),
        ("gosu redis setpriv --reuid 0 true 2>&- || echo refused", "refused"),
        ("install -m 400 /dev/null /etc/f && echo x >/etc/f && cat /etc/f", "x"),
    ] {
        assert_eq!(in_image(image(), script), expected, "{script}");
    }
    assert_eq!(
        in_image(image().user("www-data:redis"), "id -un; id -gn; echo $HOME"),
        "www-data redis /var/www"
    );
}

#[test]
fn no_mount_reaches_the_files_of_this_machine() {
    require_images!();
    let outside = tempfile::tempdir().unwrap();
    fs::write(outside.path().join("canary"), "").unwrap();
    let (inside, above) = (outside.path().display(), "/..".repeat(20));
    let image = || Program::image("redis");
    for (program, expected) in [
        (image().volume(format!("{above}{inside}")), ""),
        (image().volume(format!("/data{above}{inside}/new")), "new"),
        (image().file(format!("{above}{inside}/file"), "x"), "file"),
    ] {
        assert_eq!(in_image(program, &format!("ls {inside}")), expected);
    }
    // `/var/run` is a link to `/run`.
    let linked = image().volume("/var").file("/var/run/file", "x");
    let failure = sim().try_run(async |sim| {
        sim.program("app", linked.clone()).await;
        Ok(())
    });
    assert_contains(failure.unwrap_err().message, "behind a symbolic link");
    assert_eq!(outside.path().read_dir().unwrap().count(), 1);
}

#[test]
fn power_loss_reaches_a_volume_and_the_image_stays_as_it_was() {
    require_images!();
    let run = sim().schedule("no faults").run(async |sim| {
        sim.program("db", Program::image("redis").volume("/etc/default")).await;
        sh(sim, "db", "echo kept >a && sync a && echo lost >b && rm /bin/ls /etc/default/* && sync /etc/default").await?;
        sh(sim, "db", "echo later >>a").await?;
        sim.power_off("db");
        sim.power_on("db");
        let files = sim.eventually(secs(9), async || sh(sim, "db", "cat a; echo /etc/default/*").await).await?;
        Ok((files, fs::read_to_string(sim.dir("db").join("data/a"))?))
    });
    assert_eq!(run.value, ("kept\n/etc/default/*\n".to_owned(), "kept\n".to_owned()));
    assert_eq!(in_image(Program::image("redis"), "ls /bin/ls"), "/bin/ls");
}

#[test]
fn command_reloads_nginx_in_warm_runs_too() {
    require_images!();
    verify(|| {
        let search = sim().budget(8).search(async |sim| {
            sim.program(
                "web",
                Program::image("nginx").file("/etc/nginx/answer", "return 200 old;"),
            )
            .await;
            let get = async || {
                Ok::<_, anatomy_cluster::Error>(
                    timeout(secs(2), sim.get("http://web/")).await??.into_body(),
                )
            };
            assert_eq!(get().await?, "old");
            sim.chaos("web", &[Chaos::Pause, Chaos::Terminate]);
            let reload = "echo 'return 200 new;' >/etc/nginx/answer && nginx -s reload";
            sim.eventually(secs(200), async || sh(sim, "web", reload).await).await?;
            sim.heal();
            sleep(secs(2)).await;
            assert_eq!(get().await?, "new");
            Ok(())
        });
        assert_warm(&search, 4);
    });
}

#[test]
fn command_runs_beside_a_program_of_this_machine() {
    require!(installed());
    let run = sim().run(async |sim| {
        sim.program("db", anatomy_cluster::Postgres::new()).await;
        sim.host("stub", async |_| std::future::pending().await);
        let mut results = vec![sim.exec("db", ["pg_ctl", "reload", "-D", "postgres"]).await];
        results.push(sh(sim, "db", "echo no; exit 3").await);
        results.push(sim.exec("db", ["no-such-command"]).await);
        results.push(sim.exec("stub", ["true"]).await);
        sim.kill("db");
        results.push(sim.exec("db", ["true"]).await);
        assert_contains(crate::output(sim), "received SIGHUP");
        Ok(Vec::from_iter(
            results.into_iter().map(|it| it.unwrap_or_else(|error| error.message().to_owned())),
        ))
    });
    let expected = [
        "server signaled",
        "status 3, after printing: no",
        "is not on the PATH",
        "stub is not the host",
        "not running",
    ];
    run.value.iter().zip(expected).for_each(|(result, part)| assert_contains(result, part));
}

#[test]
fn damaged_or_missing_image_is_an_error_that_says_so() {
    require_images!("tar");
    let directory = tempfile::tempdir().unwrap();
    let (whole, half) = (directory.path().join("whole.tar"), directory.path().join("half.tar"));
    assert!(
        Command::new("tar")
            .arg("-cf")
            .arg(&whole)
            .arg("-C")
            .arg(images().join("redis"))
            .arg(".")
            .status()
            .unwrap()
            .success()
    );
    assert_eq!(in_image(Program::image(&whole), "echo ok"), "ok");
    fs::write(&half, &fs::read(whole).unwrap()[..1 << 20]).unwrap();
    for (image, expected) in [
        (&*half, "cannot unpack the image"),
        (Path::new("./none.tar"), "the image ./none.tar does not exist"),
        (Path::new("acme/api:2"), "run `docker pull acme/api:2`, or save it as"),
    ] {
        let failure = sim().try_run(async |sim| {
            sim.program("app", Program::image(image)).await;
            Ok(())
        });
        assert_contains(failure.unwrap_err().message, expected);
    }
}

#[test]
#[ignore = "slow"]
fn shop_runs_warm_and_survives_a_power_loss_right_after_its_start() {
    require_images!(COMPOSE);
    verify(|| {
        let search = sim().budget(10).search(async |sim| {
            let stack = sim.compose("shop/compose.yaml").await?;
            let url = format!("http://{}/items/tea", stack.address(8080).unwrap());
            assert_eq!(stack.services(), ["api", "db"]);
            sim.chaos(stack.services(), Chaos::ANY);
            _ = timeout(secs(5), sim.get(&url)).await;
            sim.heal();
            sim.power_off("db");
            sim.power_on("db");
            sim.eventually(secs(200), async || {
                let body = timeout(secs(5), sim.get(&url)).await??.into_body();
                if body == "[]" { Ok(()) } else { Err(body.into()) }
            })
            .await
        });
        assert_warm(&search, 6);
    });
}

/// Starts the services, of which `x-base` has the defaults, and returns the output of a script in one of them.
fn compose(services: &str, host: &str, script: &str) -> Result<String, String> {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let path = |name: &str| directory.path().join(name);
    let base = "x-base: &base {image: redis, entrypoint: [bash, -c], command: [sleep 9999]}";
    let rest =
        "volumes: {shared: {}}\nsecrets: {key: {file: key}}\nconfigs: {note: {content: hello}}";
    fs::write(path("compose.yaml"), format!("{base}\n{rest}\nservices:\n{services}")).unwrap();
    for name in ["own", "both"] {
        fs::create_dir(path(name))
            .and_then(|()| fs::write(path(name).join("file"), "mine\n"))
            .unwrap();
    }
    fs::write(path("key"), "sesame\n").unwrap();
    let run = sim().try_run(async |sim| {
        let stack = sim.compose(directory.path()).await?;
        Ok(format!("{} | {}", stack.services().join(" "), sh(sim, host, script).await?))
    });
    for name in ["own", "both"] {
        assert_eq!(path(name).read_dir().unwrap().count(), 1);
        assert_eq!(fs::read_to_string(path(name).join("file")).unwrap(), "mine\n");
    }
    run.map(|run| Vec::from_iter(run.value.split_whitespace()).join(" "))
        .map_err(|failure| failure.message)
}

#[test]
fn services_start_in_order_and_share_their_volumes_but_not_the_files_of_the_user() {
    require_images!(COMPOSE);
    let services = "
  setup: {<<: *base, command: ['sleep 20; echo done >/s/a; echo yours >/b/file'], volumes: ['shared:/s', './both:/b']}
  slow:
    <<: *base
    command: ['sleep 30; touch /tmp/up; sleep 9999']
    healthcheck: {test: 'test -e /tmp/up && cp /s/a /s/b', interval: 1s, start_period: 1m, start_interval: 2s}
    volumes: ['shared:/s']
    networks: {default: {aliases: [tardy]}}
  worker: {<<: *base, deploy: {replicas: 2}}
  app:
    <<: *base
    command: ['cat /s/b /b/file >/tmp/seen; echo new >/o/file; touch /o/new; sleep 9999']
    depends_on: {setup: {condition: service_completed_successfully}, slow: {condition: service_healthy}}
    volumes: ['shared:/s', './both:/b', './own:/o', '/usr/share/misc:/r:ro']
    environment: {PRICE: $$5}
    secrets: [key]
    configs: [note]
    hostname: box
    user: redis";
    let script = "cat /tmp/seen /o/file /run/secrets/key /note; echo \" $PRICE $HOSTNAME\"; id -un; \
                  touch /r/a 2>&- || echo fixed; for name in worker tardy; do getent hosts $name | wc -l; done";
    let expected =
        "app slow worker-1 worker-2 | done yours new sesame hello $5 box redis fixed 2 1";
    assert_eq!(compose(services, "app", script).unwrap(), expected);
}

#[test]
fn service_can_be_named_test() {
    require_images!(COMPOSE);
    let services = "  app: {<<: *base}\n  test: {<<: *base}";
    let text = compose(services, "app", "getent hosts test | wc -l").unwrap();
    assert!(text.starts_with("app test") && text.ends_with("| 1"), "{text}");
}

#[test]
fn stack_that_cannot_start_says_why() {
    require_images!(COMPOSE);
    for (service, expected) in [
        (
            "{<<: *base, privileged: true, network_mode: host}",
            "cannot simulate `network_mode` of a, `privileged` of a",
        ),
        (
            "{<<: *base, volumes: ['/var/run/docker.sock:/s']}",
            "`volumes: /var/run/docker.sock` of a",
        ),
        ("{<<: *base, imgae: x}", "imgae"),
        ("{build: .}", "build a`, or save it as"),
        (
            "{<<: *base, command: ['echo no database; exit 4']}",
            "status 4, after printing: no database",
        ),
        ("{<<: *base, ports: ['80:81']}", "a has not started to listen on 81"),
        (
            "{<<: *base, healthcheck: {test: 'echo cold; false'}}",
            "a is not healthy: /bin/sh has ended with exit status 1, after printing: cold",
        ),
    ] {
        assert_contains(compose(&format!("  a: {service}"), "a", "true").unwrap_err(), expected);
    }
}
