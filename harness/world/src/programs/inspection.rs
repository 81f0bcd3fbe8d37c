//! Looks inside the real programs of a run that has stopped: copies their disks, and runs the user's commands.

use std::io;
use std::path::Path;
use std::sync::Arc;

use harness_containers::{Container, Runtime};
use harness_programs::Unattended;
use harness_scenario::suggest;
use harness_vtime::{Damage, Exit, Forward, Stream, export_files};
use mini_apiserver::kubelet::engine::Output;
use mini_apiserver::rest_client::accessors;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Programs;
use super::command::COMMAND_TIME;
use super::machine::power_loss_seed;

/// A machine or a container.
pub(crate) enum Place {
    Machine(String),
    Container(Arc<Container>),
}

impl Place {
    pub fn hostname(&self) -> String {
        match self {
            Place::Machine(name) => name.clone(),
            Place::Container(container) => container.hostname().to_owned(),
        }
    }
}

impl Programs {
    /// Makes the pods available for inspection.
    pub fn set_runtime(&self, runtime: Runtime) {
        self.0.state.lock().runtime = Some(runtime);
    }

    /// Copies the disks to `directory/disks`, and the pods' volumes to `directory/volumes`.
    pub fn export_disks(&self, directory: &Path) -> io::Result<()> {
        let (world, state) = (self.0.world, self.0.state.lock());
        for (name, known) in &state.machines {
            let disk = &known.machine.disk;
            if known.has_lost_power(world, name) {
                // Show the disk as the next boot would find it.
                let boot = world.boot(name) + u64::from(!world.has_power(name));
                disk.lose_power(Damage::Random(power_loss_seed(world, name, boot)))?;
            }
            export_files(&disk.path(), &directory.join("disks").join(name))?;
        }
        let mut volumes = state.runtime.iter().flat_map(Runtime::volumes);
        volumes
            .try_for_each(|(name, path)| export_files(&path, &directory.join("volumes").join(name)))
    }

    /// Finds one of `machines`, a running pod, or `POD/CONTAINER`.
    pub fn find_place(&self, name: &str, machines: &[String]) -> Result<Place, String> {
        if machines.iter().any(|it| it == name) {
            return match self.0.world.has_power(name) {
                true => Ok(Place::Machine(name.to_owned())),
                false => Err(format!("{name} is powered off at that time")),
            };
        }
        let runtime = self.0.state.lock().runtime.clone();
        let containers = runtime.map_or_default(|it| it.all_running());
        let is_meant = |it: &&Arc<Container>| {
            it.label == name || it.name == name || accessors::name(&it.pod()) == name
        };
        containers.iter().find(is_meant).cloned().map(Place::Container).ok_or_else(|| {
            let known = containers.iter().map(|it| &it.label).chain(machines).map(String::as_str);
            format!("no such machine or running pod; {}", suggest::allowed(name, known))
        })
    }

    /// Runs a command, while the simulation continues.
    ///
    /// # Errors
    /// Why the command did not succeed.
    pub async fn exec(&self, place: Place, command: &str, print: Forward) -> Result<(), String> {
        let run = async {
            match place {
                Place::Machine(name) => self.exec_on_machine(&name, command, print).await,
                Place::Container(container) => exec_in_container(container, command, print).await,
            }
        };
        let late =
            format!("the command timed out after {} virtual seconds", COMMAND_TIME.as_secs());
        match timeout(COMMAND_TIME, run).await.map_err(|_| late)?? {
            // As for a step, a command may stop the program in whose container it runs.
            None | Some(Exit::Status(0)) => Ok(()),
            // `SIGPIPE` is no failure if our own reader has left, as `head` does.
            Some(Exit::Signal(13) | Exit::Status(141)) if !print(Stream::Output, &[]) => Ok(()),
            Some(exit) => Err(format!("the command ended with {exit}")),
        }
    }

    async fn exec_on_machine(
        &self,
        machine: &str,
        command: &str,
        print: Forward,
    ) -> Result<Option<Exit>, String> {
        let mut spec = self.command_spec(machine, "exec", command);
        spec.forward = Some(print);
        let (programs, world, (sender, result)) = (self.clone(), self.0.world, oneshot::channel());
        world.start(machine, "exec", move |env| async move {
            let ending = programs.spawn(&env, &spec).await.run(&env, &mut Unattended).await;
            let exit = ending.map(|ending| (!ending.is_asked).then_some(ending.exit));
            let _ = sender.send(exit.map_err(|error| error.to_string()));
            Ok(())
        });
        result.await.map_err(|_| "the machine lost power".to_owned())?
    }
}

async fn exec_in_container(
    container: Arc<Container>,
    command: &str,
    print: Forward,
) -> Result<Option<Exit>, String> {
    let words = ["/bin/sh", "-c", command].map(str::to_owned).into();
    let mut execution = container.clone().exec_forwarded(words, print).await?;
    Ok(match execution.output.recv().await {
        Some(Output::Exit(code)) if container.process().is_alive() => {
            Some(Exit::Status(code as i32))
        }
        _ => None,
    })
}
