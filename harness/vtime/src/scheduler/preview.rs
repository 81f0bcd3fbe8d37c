//! Shows the output of a program that is busy for long, and may never rest again.
//!
//! Output is normally read when all threads wait, so an interrupted hang would lose its last lines. A preview copies
//! the pipe without emptying it, and so does not change the run.

use std::cell::RefCell;
use std::io::{self, Read};
use std::os::fd::OwnedFd;

use harness_env::Identity;
use rustix::pipe::{SpliceFlags, tee};

use crate::child::BUFFER_SIZE;

type Viewer = Box<dyn Fn(&Identity, &str)>;

thread_local! {
    static VIEWER: RefCell<Option<Viewer>> = const { RefCell::new(None) };
}

/// Calls `viewer` repeatedly with all unread output of any busy program that this thread drives from now on.
pub fn preview_output(viewer: impl Fn(&Identity, &str) + 'static) {
    VIEWER.set(Some(Box::new(viewer)));
}

pub(crate) struct Preview {
    identity: Identity,
    output: OwnedFd,
}

impl Preview {
    /// Returns `None` without a viewer.
    pub fn new(identity: &Identity, output: &OwnedFd) -> Option<Self> {
        let output = VIEWER.with_borrow(Option::is_some).then(|| output.try_clone())?.ok()?;
        Some(Preview { identity: identity.clone(), output })
    }

    /// Fails if there is no output, or if it goes to a terminal.
    pub fn show(&self) -> io::Result<()> {
        let (mut reader, writer) = io::pipe()?;
        let mut bytes = vec![0; tee(&self.output, &writer, BUFFER_SIZE, SpliceFlags::NONBLOCK)?];
        reader.read_exact(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        VIEWER.with_borrow(|viewer| viewer.iter().for_each(|it| it(&self.identity, &text)));
        Ok(())
    }
}
