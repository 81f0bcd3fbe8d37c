//! Runs a command among the processes of a program, as `docker exec` does.

use std::path::PathBuf;

use harness_env::Env;
use harness_sim::World;
use harness_vtime::{Error, Interior, Launch};
use tokio::sync::watch;

use crate::supervisor::{Owner, Supervisor};

/// The container of a running program.
#[derive(Clone)]
pub struct Container {
    interior: Interior,
    /// Its sender ends with the program.
    life: watch::Receiver<()>,
}

impl Container {
    /// Returns whether its program still exists.
    pub fn is_alive(&self) -> bool {
        self.life.has_changed().is_ok()
    }

    pub(crate) async fn ended(mut self) {
        _ = self.life.changed().await;
    }

    /// Starts a command, which ends at the latest with the container. `program` is the path of its first word.
    ///
    /// # Errors
    /// As [`Launch::spawn`].
    pub fn exec(
        &self,
        world: World,
        mut launch: Launch,
        program: PathBuf,
    ) -> Result<Supervisor, Error> {
        launch.inside(self.interior.clone(), program);
        let mut command = Supervisor::start(world, launch)?;
        command.host = Some(self.clone());
        Ok(command)
    }
}

impl Supervisor {
    /// Returns its container.
    pub fn container(&self) -> Container {
        Container { interior: self.child.interior(), life: self.life.subscribe() }
    }

    /// After the end of a command: runs what it has started in the background, which stays in the container.
    ///
    /// # Errors
    /// As [`Supervisor::run`].
    pub async fn linger(&mut self, env: &Env, owner: &mut impl Owner) -> Result<(), Error> {
        if self.host.as_ref().is_some_and(Container::is_alive) {
            self.child.linger();
            self.run(env, owner).await?;
        }
        Ok(())
    }
}
