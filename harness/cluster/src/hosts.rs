//! Adds hosts, and starts and supervises their processes.

use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use harness_env::Env;
use harness_sim::{Exit, Process};
use send_wrapper::SendWrapper;
use tokio::task::LocalSet;

use crate::report::Effect;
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

/// A program on a host, and its latest process.
pub(crate) struct Unit {
    pub host: String,
    /// The name that selects it in a fault. Replicas share it.
    pub name: String,
    process: RefCell<Process>,
    /// `None` for a client, which runs once, and for a pod, which its kubelet restarts.
    launch: Option<Box<dyn Fn() -> Process>>,
}

impl Unit {
    pub fn process(&self) -> Process {
        self.process.borrow().clone()
    }
}

impl Sim {
    /// Adds a host that runs `main`. Other hosts reach it by its name.
    ///
    /// `main` runs again after each restart, with the same [disk](Env::disk). When it returns, its
    /// tasks stop too. An error or a panic fails the test.
    ///
    /// ```
    /// use anatomy_cluster::{connect, listen, sim};
    /// use tokio::io::{AsyncReadExt, AsyncWriteExt};
    ///
    /// sim().run(async |sim| {
    ///     sim.host("server", async |env| {
    ///         let listener = listen(&env, 7).await?;
    ///         loop {
    ///             listener.accept().await?.0.write_u8(42).await?;
    ///         }
    ///     });
    ///     assert_eq!(connect(&sim.env(), "server:7").await?.read_u8().await?, 42);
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
            self.start_user_process(
                &host,
                &host,
                self.world.ip(&host),
                Box::new(move |env| main(env)),
            )
        });
    }

    /// Panics unless `name` can be given to a new host or Service.
    #[track_caller]
    pub(crate) fn check_new_name(self, name: &str) {
        let is_valid = name.starts_with(|it: char| it.is_ascii_lowercase())
            && name.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '-' | '_' | '.'));
        assert!(
            is_valid,
            "invalid name {name:?}: start with a letter, and use only a-z, 0-9, `-`, `_` and `.`"
        );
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

    /// Starts the user's code. It need not be `Send`, because a run has a single thread.
    pub(crate) fn start_user_process(
        self,
        host: &str,
        name: &str,
        ip: IpAddr,
        main: Box<dyn FnOnce(Env) -> LocalBoxFuture<'static, Result>>,
    ) -> Process {
        let (main, label) = (SendWrapper::new(main), process_label(host, name));
        let process = self.world.start_at(host, name, ip, move |env| {
            self.state().envs.borrow_mut().insert(self.world.current_process(), env.clone());
            SendWrapper::new(async move {
                if let Err(error) = LocalSet::new().run_until(main.take()(env)).await {
                    self.fail(format!("{label} returned an error: {}", error.report()));
                }
                Ok(())
            })
        });
        if self.state().config.shuffles_tasks {
            self.world.shuffle_tasks(&process);
        }
        process
    }

    /// Starts a program that can be restarted.
    pub(crate) fn start_unit(self, host: &str, name: &str, launch: impl Fn() -> Process + 'static) {
        self.register(host, name, launch(), Some(Box::new(launch)));
    }

    pub(crate) fn register(
        self,
        host: &str,
        name: &str,
        process: Process,
        launch: Option<Box<dyn Fn() -> Process>>,
    ) {
        let unit =
            Unit { host: host.to_owned(), name: name.to_owned(), process: process.into(), launch };
        self.report_exit(&unit);
        let state = self.state();
        let mut units = state.units.borrow_mut();
        units.retain(|it| it.launch.is_some() || it.process().is_alive());
        units.push(Rc::new(unit));
    }

    /// Starts a unit again if it is down and its host has power. Returns whether it did.
    pub(crate) fn relaunch(self, unit: &Unit) -> bool {
        let can_start = !unit.process().is_alive() && self.world.has_power(&unit.host);
        let Some(launch) = unit.launch.as_ref().filter(|_| can_start) else { return false };
        unit.process.replace(launch());
        self.report_exit(unit);
        true
    }

    fn report_exit(self, unit: &Unit) {
        let (process, label) = (unit.process(), process_label(&unit.host, &unit.name));
        let is_host = unit.launch.is_some();
        self.world.spawn(async move {
            match process.exited().await {
                // A simulated server stops by itself, for example when its disk fails.
                Exit::Returned(Err(error)) => {
                    Sim { is_detail: false, ..self }
                        .log(format!("{label} exited: {error}"), Effect::Known(true));
                }
                Exit::Returned(Ok(())) if is_host => {
                    Sim { is_detail: true, ..self }.log(
                        format!("{label} returned, which stops its tasks"),
                        Effect::Known(true),
                    );
                }
                Exit::Crashed(message) => self.fail(format!("{label} panicked: {message}")),
                Exit::Unsupported(why) => self.fail(format!("{label}: {why}")),
                Exit::Returned(Ok(())) | Exit::Killed | Exit::PowerLost => {}
            }
        });
    }

    /// Returns the explanation of a call that the simulator refused. It takes priority over the
    /// error or panic that the refusal caused.
    pub(crate) fn refused_call(self) -> Option<String> {
        self.state().units.borrow().iter().find_map(|unit| match unit.process().exit()? {
            Exit::Unsupported(why) => {
                Some(format!("{}: {why}", process_label(&unit.host, &unit.name)))
            }
            _ => None,
        })
    }
}
