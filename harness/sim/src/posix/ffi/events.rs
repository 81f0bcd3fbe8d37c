//! `epoll` and `poll`.

use std::ffi::{c_int, c_uint};
use std::time::Duration;

use libc::{epoll_event, pollfd};

use super::{director, fail, slice_mut, status};
use crate::posix::sockets::{DRIVER, call, events, is_simulated};
use crate::posix::{Result, is_director};
use crate::process::refused_call::{Call, deny};
use crate::thread::role::{Role, is_inside, role};

overrides! {
    fn epoll_create1(flags: c_int) -> c_int {
        match role() {
            Role::Starting => Some(DRIVER),
            _ => (is_inside() && !is_director()).then(|| fail(deny(Call::Runtime))),
        }
    }

    fn eventfd(value: c_uint, flags: c_int) -> c_int {
        (role() == Role::Starting).then_some(DRIVER)
    }

    fn epoll_ctl(epoll: c_int, action: c_int, fd: c_int, event: *mut epoll_event) -> c_int {
        let interest = (epoll == DRIVER).then(|| (action != libc::EPOLL_CTL_DEL).then(|| *event))?;
        Some(status(set_interest(fd, interest)))
    }

    fn epoll_wait(epoll: c_int, to: *mut epoll_event, room: c_int, millis: c_int) -> c_int {
        (epoll == DRIVER).then(|| wait(to, room, millis))
    }

    fn poll(entries: *mut pollfd, length: usize, millis: c_int) -> c_int {
        let entries = is_inside().then(|| slice_mut(entries, length))?;
        entries.iter().any(|it| is_simulated(it.fd)).then(|| poll_sockets(entries, millis))
    }
}

fn set_interest(fd: c_int, interest: Option<epoll_event>) -> Result<()> {
    // The driver registers its waker and its signal pipe. Neither gets events.
    if role() == Role::Starting {
        return Ok(());
    }
    let is_socket = is_simulated(fd) || (is_inside() && director::adopt(fd).is_some());
    if !is_socket {
        return Err(deny(Call::OtherDescriptor));
    }
    call(fd, |table, id| {
        match interest {
            Some(interest) => table[id].watchers.register(fd, interest),
            None => table[id].watchers.deregister(fd),
        }
        Ok(())
    })
}

unsafe fn wait(to: *mut epoll_event, room: c_int, millis: c_int) -> c_int {
    let mut count = 0;
    events::wait(millis, |event| {
        let has_room = count < room;
        if has_room {
            to.add(count as usize).write(event);
            count += 1;
        }
        has_room
    });
    count
}

fn poll_sockets(entries: &mut [pollfd], millis: c_int) -> c_int {
    if entries.iter().any(|entry| entry.fd >= 0 && !is_simulated(entry.fd)) {
        return fail(deny(Call::OtherDescriptor));
    }
    let limit = u64::try_from(millis).ok().map(Duration::from_millis);
    events::poll(entries, limit).map_or_else(fail, |ready| ready as c_int)
}
