//! Says whether the overridden C functions simulate a thread's calls.

use std::cell::Cell;

/// What a thread does in a run that [simulates the C library](crate::Config::simulate_libc).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Outside,
    /// The run's thread, while it creates its runtime.
    Starting,
    Run,
    /// A `spawn_blocking` thread.
    Job,
    /// A thread that a process has started and has to join. It gets no sockets at all.
    Joined,
}

thread_local! {
    static ROLE: Cell<Role> = const { Cell::new(Role::Outside) };
}

#[inline(always)]
pub(crate) fn role() -> Role {
    ROLE.get()
}

/// Returns the previous role.
pub(crate) fn set_role(role: Role) -> Role {
    ROLE.replace(role)
}

/// Returns whether this thread's calls are simulated.
#[inline(always)]
pub(crate) fn is_inside() -> bool {
    matches!(role(), Role::Run | Role::Job)
}

/// Calls `f` with the overrides turned off.
pub fn unsimulated<T>(f: impl FnOnce() -> T) -> T {
    let role = ROLE.replace(Role::Outside);
    let result = f();
    ROLE.set(role);
    result
}
