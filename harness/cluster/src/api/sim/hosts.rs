//! Adds hosts, clients and real programs, and configures them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use harness_env::Env;

use super::Sim;
use crate::hosts::clients;
use crate::hosts::launch::{erase, start_host};
use crate::hosts::names::names;
use crate::hosts::target::{Target, checked};
use crate::hosts::units::units;
use crate::hosts::variables::variables;
use crate::model::error::Result;
use crate::model::naming::check_name;
#[cfg(feature = "programs")]
use crate::servers::programs::{
    Program,
    host::{self, Starting},
};
#[cfg(feature = "images")]
use crate::servers::programs::{compose::Compose, stack::Stack};
use crate::state::directory::directory;

/// # Hosts
impl Sim {
    /// Adds a host that runs `main`. Other hosts reach it by its name.
    ///
    /// `main` runs again after each restart, with the same [directory](Self::dir) and [disk](Env::disk).
    /// When it returns, its tasks stop too. An error or a panic fails the test.
    ///
    /// ```
    /// use anatomy_cluster::sim;
    /// use tokio::io::{AsyncReadExt, AsyncWriteExt};
    /// use tokio::net::{TcpListener, TcpStream};
    ///
    /// sim().run(async |sim| {
    ///     sim.host("server", async |_| {
    ///         let listener = TcpListener::bind("0.0.0.0:7").await?;
    ///         loop {
    ///             listener.accept().await?.0.write_u8(42).await?;
    ///         }
    ///     });
    ///     assert_eq!(TcpStream::connect("server:7").await?.read_u8().await?, 42);
    ///     Ok(())
    /// });
    /// ```
    ///
    /// # Panics
    /// If the name is taken or is not a valid host name.
    #[track_caller]
    pub fn host(self, name: &str, main: impl AsyncFn(Env) -> Result + 'static) {
        self.host_in("", name, main);
    }

    /// Like [`host`](Self::host), in an availability zone.
    #[track_caller]
    pub fn host_in(self, zone: &str, name: &str, main: impl AsyncFn(Env) -> Result + 'static) {
        start_host(name, zone, erase(main));
    }

    /// Starts `main` on a host, which is added unless it exists, and returns a future of its result.
    ///
    /// The client starts immediately, so the test can inject faults before it awaits the result. It
    /// is never restarted. If the test never awaits it, the run waits for it at the end, and an error
    /// fails the test.
    ///
    /// # Errors
    /// `main` returned an error, or the client was killed.
    #[track_caller]
    pub fn client<T: 'static, F: AsyncFnOnce(Env) -> Result<T> + 'static>(
        self,
        host: &str,
        main: F,
    ) -> impl Future<Output = Result<T>> + use<T, F> {
        clients::start(host, main).wait()
    }

    /// Restarts a host or pod when it returns an error, instead of failing the test. A panic still fails it,
    /// unless it ends a real program. So does a crash, such as a segmentation fault.
    ///
    /// `name` is a host, a Service or an image, and can be added later. A host starts again after one
    /// second, and a pod after its kubelet's back-off. A real program that keeps failing during a fault of
    /// [`chaos`](Self::chaos) waits four times as long each time, but starts within a second of that fault's end.
    pub fn restart_on_error(self, name: &str) {
        units().restart_on_error(name);
    }

    /// Sets an environment variable for a host, or for the pods of a Service or image. `owner` can be
    /// added later, and `"test"` is the test itself.
    ///
    /// `std::env::var` sees the variable. `std::env::vars` lists it in a real program, and in a host
    /// under [`search`](crate::Builder::search); other runs share that list with other tests, and
    /// fail if the host asks for it. A function inherits all other variables from the test
    /// process, except for proxy and Kubernetes settings.
    ///
    /// # Panics
    /// If the value contains a NUL byte, or [`simulate_os`](crate::Builder::simulate_os) is off.
    #[track_caller]
    pub fn set_var(self, owner: &str, name: &str, value: impl ToString) {
        variables().set(owner, name, value.to_string());
    }

    /// Returns a host's directory for `std::fs` and `tokio::fs`. It is empty in each new run, and
    /// survives the host's restarts. The test can fill it before it adds the host.
    ///
    /// On a host with a real program, this is the program's `/data`. Otherwise a power loss does not
    /// damage the files, and disk faults do not affect them, so a run that depends on that is
    /// [inconclusive](crate::Failure).
    ///
    /// The path differs between runs, so keep it out of notes and messages.
    ///
    /// # Panics
    /// If the name is not a valid host name, or the directory cannot be created.
    #[track_caller]
    pub fn dir(self, host: &str) -> PathBuf {
        check_name(host);
        match directory().create(Path::new("hosts").join(host)) {
            Ok(path) => path,
            Err(error) => panic!("cannot create a temporary directory for {host}: {error}"),
        }
    }

    /// Returns the present IP address of a host, a pod or an [alias](Self::alias).
    ///
    /// # Panics
    /// If there is no such host or pod.
    #[track_caller]
    pub fn ip(self, name: &str) -> IpAddr {
        let units =
            if names().address_of(name).is_some() { Vec::new() } else { checked(name).units() };
        let pod = units.iter().filter_map(|unit| unit.pod.as_ref()).find(|pod| pod.name == name);
        match pod.map(|pod| pod.ip).or_else(|| names().address_of(name)) {
            Some(ip) => ip,
            None => panic!("{name:?} is not a single host or a running pod"),
        }
    }

    /// Returns the names of the hosts that `target` selects.
    #[track_caller]
    pub fn hosts(self, target: impl Into<Target>) -> Vec<String> {
        checked(target).hosts()
    }

    /// Returns the names of the running pods that `target` selects. Each name is a target itself.
    ///
    /// These names depend on the seed. `"web#2"`, the second pod that `web` has started, does not.
    #[track_caller]
    pub fn pods(self, target: impl Into<Target>) -> Vec<String> {
        let mut units = checked(target).units();
        units.retain(|unit| unit.process().is_alive());
        let names = units.iter().filter_map(|unit| Some(unit.pod.as_ref()?.name.clone()));
        BTreeSet::from_iter(names).into_iter().collect()
    }
}

/// # Real programs
#[cfg(feature = "programs")]
impl Sim {
    /// Adds a host that runs a real process: your binary, a [function](Program::function), or a
    /// server such as [`Postgres`](crate::Postgres).
    ///
    /// It starts again after each restart, with the same disk, which the test finds at
    /// [`dir`](Self::dir). A power loss undoes its unsynced writes. Its output becomes
    /// [events](Self::events), and an unsuccessful exit fails the test.
    ///
    /// ```no_run
    /// use anatomy_cluster::{Chaos, Postgres, Program, sim};
    ///
    /// sim().search(async |sim| {
    ///     let postgres = Postgres::new().migrations("migrations");
    ///     let api = Program::new("target/debug/api").env("DATABASE_URL", postgres.url("db"));
    ///     sim.program("db", postgres).await;
    ///     sim.program("api", api).await;
    ///     sim.chaos("db", &[Chaos::Kill, Chaos::LostReply]);
    ///     sim.get("http://api:8080/orders").await
    /// });
    /// ```
    ///
    /// # Panics
    /// If the name is taken or is not a valid host name.
    #[track_caller]
    pub fn program(self, name: &str, program: impl Into<Program>) -> Starting {
        self.program_in("", name, program)
    }

    /// Like [`program`](Self::program), in an availability zone.
    #[track_caller]
    pub fn program_in(self, zone: &str, name: &str, program: impl Into<Program>) -> Starting {
        host::start(name, zone, program.into())
    }

    /// Runs a command among the processes of a host's [program](Self::program), as `docker exec` does, and returns its
    /// standard output and standard error together. It gets the program's variables, directory and user.
    ///
    /// # Errors
    /// The command has failed, or the program is not running. The message has the command's last lines.
    pub async fn exec(
        self,
        host: &str,
        command: impl IntoIterator<Item: Into<String>>,
    ) -> Result<String> {
        Ok(crate::servers::programs::exec::run(host, command.into_iter().map(Into::into).collect())
            .await?)
    }

    /// Starts each service of a Compose file as a host of that name. It returns when all of them are healthy or have
    /// completed, and their files are durable. Replicas are called `api-1`, `api-2` and so on.
    ///
    /// ```no_run
    /// use anatomy_cluster::{Chaos, Program, Suite, sim};
    ///
    /// sim().search(async |sim| {
    ///     let stack = sim.compose("compose.yaml").await?;
    ///     let pytest = Program::new("pytest").arg("tests/e2e").current_dir(env!("CARGO_MANIFEST_DIR"));
    ///     stack.check(Suite::new(pytest), Chaos::ANY).await
    /// });
    /// ```
    ///
    /// # Errors
    /// The file has a key that cannot be simulated, an image is missing, or a service does not start.
    #[cfg(feature = "images")]
    pub async fn compose(self, file: impl Into<Compose>) -> Result<Stack> {
        crate::servers::programs::compose::start(file.into()).await
    }

    /// Lets real programs survive the crash of a subprocess or the panic of a thread, as a server does that replaces
    /// its workers. A crash of the first process still fails the test.
    ///
    /// `name` is a host, a Service or an image, and can be added later.
    pub fn allow_worker_crashes(self, name: &str) {
        units().resilient.borrow_mut().push(name.to_owned());
    }
}
