//! Adds hosts, and starts the user's code on them.

use std::net::IpAddr;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use harness_env::Env;
use harness_sim::{Process, World};
use send_wrapper::SendWrapper;
use tokio::task::LocalSet;

use crate::{Result, Sim};

/// The host of the test's own connections.
pub(crate) const TEST_HOST: &str = "test";

pub(crate) fn spare_host(index: usize) -> String {
    format!("spare host {index}")
}

pub(crate) fn process_label(host: &str, process: &str) -> String {
    match host {
        "" | TEST_HOST => "the test".to_owned(),
        _ if host == process => host.to_owned(),
        _ => format!("{process} on {host}"),
    }
}

/// A user's function that can be started repeatedly.
pub(crate) type Main = Rc<dyn Fn(Env) -> LocalBoxFuture<'static, Result>>;

pub(crate) fn erase(main: impl AsyncFn(Env) -> Result + 'static) -> Main {
    let main = Rc::new(main);
    Rc::new(move |env| {
        let main = main.clone();
        async move { main(env).await }.boxed_local()
    })
}

pub(crate) type OnceMain = Box<dyn FnOnce(Env) -> LocalBoxFuture<'static, Result>>;

/// Where a process gets its IP address from.
#[cfg_attr(not(feature = "kubernetes"), expect(dead_code, reason = "only pods have their own"))]
pub(crate) enum Address {
    Host,
    Own(IpAddr),
    /// Another process holds it for all containers of a pod.
    Sandbox(IpAddr),
}

#[track_caller]
pub(crate) fn check_name(name: &str) {
    let is_valid = name.starts_with(|it: char| it.is_ascii_lowercase())
        && name.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '-' | '_' | '.'));
    assert!(
        is_valid,
        "invalid name {name:?}: start with a letter, and use only a-z, 0-9, `-`, `_` and `.`"
    );
}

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
        self.add_host(name, zone);
        let (main, host) = (erase(main), name.to_owned());
        self.start_unit(name, name, move || {
            let main = main.clone();
            self.start_user_process(&host, &host, Address::Host, Box::new(move |env| main(env)))
        });
    }

    /// Panics unless `name` can be given to a new host or Service.
    #[track_caller]
    pub(crate) fn check_new_name(self, name: &str) {
        check_name(name);
        let is_taken = name == "localhost"
            || self.target_names().contains(name)
            || self.state().names.borrow().contains_key(name);
        assert!(!is_taken, "the name {name:?} is already in use");
    }

    #[track_caller]
    pub(crate) fn add_host(self, name: &str, zone: &str) {
        self.check_new_name(name);
        let state = self.state();
        let Some(spare) = state.spare_hosts.borrow_mut().next() else {
            panic!("the test adds more than {} hosts; raise `max_hosts`", state.config.max_hosts)
        };
        self.world.claim_machine(&spare_host(spare), name, zone);
        state.hosts.borrow_mut().push(name.to_owned());
        self.apply_faults();
    }

    /// Restarts a host or pod when it returns an error, instead of failing the test. A panic still fails it.
    ///
    /// `name` is a host, a Service or an image, and can be added later. A host starts again after one
    /// second, and a pod after its kubelet's back-off.
    pub fn restart_on_error(self, name: &str) {
        self.state().restarted.borrow_mut().push(name.to_owned());
    }

    /// Returns a host's or pod's IP address.
    ///
    /// # Panics
    /// If there is no such host or pod.
    #[track_caller]
    pub fn ip(self, name: &str) -> IpAddr {
        let units = self.units_of(&self.checked(name));
        let pod = units.iter().filter_map(|unit| unit.pod.as_ref()).find(|pod| pod.name == name);
        match pod.map(|pod| pod.ip).or_else(|| World::lookup(name)) {
            Some(ip) => ip,
            None => panic!("{name:?} is not a single host or a running pod"),
        }
    }

    /// Starts the user's code. It need not be `Send`, because a run has a single thread.
    pub(crate) fn start_user_process(
        self,
        host: &str,
        name: &str,
        address: Address,
        main: OnceMain,
    ) -> Process {
        let main = SendWrapper::new(main);
        let program = move |env| SendWrapper::new(self.run_user_code(main.take(), env)).boxed();
        let process = match address {
            Address::Host => self.world.start(host, name, program),
            Address::Own(ip) => self.world.start_at(host, name, ip, program),
            Address::Sandbox(ip) => self.world.start_in_pod(host, name, ip, Box::new(program)),
        };
        if self.state().config.shuffles_tasks {
            self.world.shuffle_tasks(&process);
        }
        self.apply_variations(&process);
        process
    }

    async fn run_user_code(self, main: OnceMain, env: Env) -> Result<(), String> {
        let label = process_label(&env.identity().machine, &env.identity().process);
        self.state().envs.borrow_mut().insert(self.world.current_process(), env.clone());
        if let Some(unit) = self.caller() {
            self.list_variables(&unit);
        }
        let Err(error) = LocalSet::new().run_until(main(env)).await else { return Ok(()) };
        if self.world.is_caller_dead() || self.caller().is_some_and(|it| it.restarts_on_error(self))
        {
            return Err(error.message().to_owned());
        }
        self.fail(format!("{label} returned an error: {}", error.report()));
        Ok(())
    }

    /// Fails the run if a setting is for a host or program that never existed.
    pub(crate) fn check_settings(self) {
        let state = self.state();
        let known = self.target_names();
        let mut owners = state.restarted.borrow().clone();
        owners.extend(state.variables.borrow().iter().map(|it| it.owner.clone()));
        if let Some(name) = owners.iter().find(|name| !known.contains(*name)) {
            self.fail(format!(
                "`set_var` or `restart_on_error` names the unknown host or program {name:?}; expected one of {known:?}"
            ));
        }
    }
}
