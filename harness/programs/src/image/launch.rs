//! Starts a command in an image on a [`Machine`], as `docker run` does.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness_vtime::{Groups, Launch, Root};

use super::Image;
use crate::contents::{GROUPS, USERS, find_entry, find_home, find_memberships, find_program};
use crate::machine::Machine;
use crate::spec::Spec;

impl Image {
    /// Prepares the start of a command, and returns the path of its program. `user` replaces the image's, and has the
    /// form `USER` or `USER:GROUP`.
    ///
    /// # Errors
    /// The image lacks the program, the user or the group.
    pub fn launch(
        &self,
        command: &Spec,
        user: Option<&str>,
        (machine, root): (&Machine, Arc<Root>),
        hostname: &str,
    ) -> io::Result<(Launch, PathBuf)> {
        let ids = match user
            .map(|it| it.split_once(':').map_or((it, None), |(user, group)| (user, Some(group))))
        {
            Some((user, group)) => find_ids(&root, user, group)?,
            None => find_ids(&root, self.user.as_deref().unwrap_or("0"), self.group.as_deref())?,
        };
        let mut spec = command.clone();
        self.variables.iter().for_each(|(name, value)| spec.set_default(name, value));
        spec.set_default("HOME", find_home(&root, ids[0]));
        spec.set_default("HOSTNAME", hostname);
        spec.set_default("NO_COLOR", "1");
        // `initdb` takes its encoding from this, so it has to be unset if it is in Docker.
        spec.variables.entry("LANG".into()).or_default();
        let directory = self.directory.join(command.directory.as_deref().unwrap_or(Path::new(".")));
        let directory: PathBuf = directory.components().collect();
        if root.find(&directory).is_none() {
            root.create_folder(&directory)?;
        }
        let first =
            spec.words.first().ok_or(io::Error::other("the image has no command; give it one"))?;
        let Some(path) = find_program(&root, first, spec.variable("PATH"), &directory) else {
            return Err(io::Error::other(format!(
                "the image has no executable {}",
                first.display()
            )));
        };
        spec.directory = Some(directory);
        let mut members = [find_memberships(&root, ids[0]), vec![ids[1]]].concat();
        members.sort_unstable();
        members.dedup();
        let mut launch = machine.launch(&spec, hostname).map_err(io::Error::other)?;
        launch.root(root, ids, path.clone()).groups(Groups { members, volumes: Vec::new() });
        Ok((launch, path))
    }
}

fn find_ids(root: &Root, user: &str, group: Option<&str>) -> io::Result<[u32; 2]> {
    let field = |file: &str, name: &str, index: usize| {
        find_entry(root, Path::new(file), name)?.get(index)?.parse().ok()
    };
    let number = |file: &str, name: &str| {
        let found = name.parse().ok().or_else(|| field(file, name, 2));
        found.ok_or_else(|| io::Error::other(format!("{file} of the image lacks {name}")))
    };
    let group = group.map(|name| number(GROUPS, name)).transpose()?;
    Ok([number(USERS, user)?, group.or_else(|| field(USERS, user, 3)).unwrap_or(0)])
}
