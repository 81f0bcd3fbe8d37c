//! Lets a real program stand for an image in the user's manifests.

use std::ffi::OsString;
use std::path::Path;

use harness_env::host::BoxFuture;
use harness_programs::Spec;
use harness_sim::ProcessId;
use tokio::sync::oneshot;

use super::Program;
use super::driver::{self, Purpose};
use super::drives::programs;
use super::exec::Request;
use crate::hosts::launch::erase;
use crate::hosts::units::units;
use crate::model::pod::ContainerCommand;
use crate::servers::kubernetes::image;

#[track_caller]
pub(crate) fn add_image(name: &str, program: Program) {
    let main = erase(async move |env| {
        let unit = units().caller().expect("a container has a unit");
        let pod = unit.pod.as_ref().expect("a container has a pod");
        let program = program.clone().in_container(&pod.command);
        driver::run(&program, &env, Purpose::Pod).await.map(drop)
    });
    image::add(name, main, Some(exec));
}

fn exec(process: ProcessId, words: Vec<String>) -> BoxFuture<'static, Result<(), String>> {
    let (result, ended) = oneshot::channel();
    programs()
        .requests
        .send(process, Request { words, sender: super::exec::Sender::Kubelet, result });
    Box::pin(async { ended.await.unwrap_or(Err("the container has ended".to_owned())).map(drop) })
}

impl Program {
    fn in_container(mut self, container: &ContainerCommand) -> Self {
        if let Some((first, arguments)) = container.command.split_first() {
            if let Some(other) = self.other_executable(first) {
                self.command.words = vec![other];
                self.command.name.clone_from(first);
            }
            self = self.args(arguments);
        }
        if let Some(directory) = &container.directory {
            self = self.current_dir(directory);
        }
        self.args(&container.args)
    }

    /// Finds the executable that a path in the real image stands for, unless that is the program.
    fn other_executable(&mut self, path: &str) -> Option<OsString> {
        let name = Path::new(path).file_name()?;
        let own = self.command.find().ok()?;
        if name == "sh" || name == "bash" {
            // The script can then start the program by its name.
            self.command.set_default("PATH", Spec::search_path(&own));
            return Some(name.to_owned());
        }
        let sibling = own.with_file_name(name);
        (sibling != own && sibling.is_file()).then(|| sibling.into())
    }
}
