//! Starts a program under the filter, in namespaces of its own.
//!
//! The steps between `clone` and `execve` run in a [helper](super::helper), so they only make system calls on data
//! that a [`Plan`] has prepared.

use std::ffi::{CStr, CString, c_char, c_int};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::ptr::null;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType};
use rustix::process::{self, PidfdFlags, Signal, WaitId, WaitIdOptions};
use rustix::thread::{
    CapabilitySet, ThreadNameSpaceType, move_into_link_name_space, move_into_thread_name_spaces,
    remove_capability_from_bounding_set,
};

use super::Listener;
use super::copies::Copies;
use super::helper::{Stack, in_helper, on_stack};
use super::mounts::Mount;
use super::notification::install;
use super::terminal::open_controlling;
use super::users::with_all_users;

const BACKLOG: i32 = 1024;
const SIGNAL_MAX: c_int = 64;
/// The namespaces of a container, apart from that of users.
const NAMESPACES: c_int = libc::CLONE_NEWPID
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC;

/// All that the start of a program needs.
pub(crate) struct Plan<'a> {
    pub program: CString,
    pub arguments: Vec<CString>,
    pub environment: Vec<CString>,
    pub directory: Option<CString>,
    /// Standard input, output and error.
    pub streams: [BorrowedFd<'a>; 3],
    /// Whether a new terminal replaces them.
    pub has_terminal: bool,
    pub filter: Vec<libc::sock_filter>,
    /// `None` if it runs without namespaces.
    pub container: Option<Container<'a>>,
}

/// The container of a program.
pub(crate) struct Container<'a> {
    /// The namespaces from which those of the program are made, in the order in which to enter them.
    pub entered: &'a [OwnedFd],
    /// `None` if they are those of a running container.
    pub new: Option<NewContainer>,
    /// Whether its root can neither mount nor unmount.
    pub is_confined: bool,
}

pub(crate) struct NewContainer {
    pub hostname: String,
    pub address: Option<IpAddr>,
    /// The numbers that our user and our group have in it. Without them, it has our own numbers and permissions.
    pub ids: Option<[u32; 2]>,
    pub mounts: Vec<Mount>,
    /// Ports of the loopback interface to listen on.
    pub ports: Vec<u16>,
}

/// The lines that give our user and our group a number in a new user namespace.
pub(super) struct IdMaps([String; 2]);

impl IdMaps {
    /// Without `inner`, they keep their numbers.
    pub fn new(inner: Option<[u32; 2]>) -> Self {
        let outer = [process::geteuid().as_raw(), process::getegid().as_raw()];
        let inner = inner.unwrap_or(outer);
        IdMaps([0, 1].map(|index| format!("{} {} 1", inner[index], outer[index])))
    }

    pub fn write(&self) -> Result<(), Errno> {
        write(c"/proc/self/setgroups", b"deny")?;
        write(c"/proc/self/uid_map", self.0[0].as_bytes())?;
        write(c"/proc/self/gid_map", self.0[1].as_bytes())
    }
}

/// A program that has started.
pub(crate) struct Spawned {
    pub pid: i32,
    pub pidfd: OwnedFd,
    pub listener: Listener,
    /// A socket for each of [`NewContainer::ports`].
    pub sockets: Vec<OwnedFd>,
    /// Our end of its terminal, and a copy of the other end.
    pub terminal: Option<[OwnedFd; 2]>,
}

/// The step that has failed.
#[derive(Clone, Copy)]
pub(crate) enum Stage {
    Process,
    Namespaces,
    /// The step of [`NewContainer::mounts`] with this index.
    Mount(usize),
    Filter,
    Descriptors,
    Directory,
    Program,
}

/// Starts a program. It is killed when the calling thread ends.
pub(crate) fn spawn(plan: &Plan<'_>) -> Result<Spawned, (Stage, io::Error)> {
    let pointers = |strings: &[CString]| -> Vec<*const c_char> {
        strings.iter().map(|string| string.as_ptr()).chain([null()]).collect()
    };
    let (arguments, environment) = (pointers(&plan.arguments), pointers(&plan.environment));
    let new_container = plan.container.as_ref().and_then(|it| it.new.as_ref());
    // Root keeps its permissions only in the user namespace of the store, which has all users.
    let has_new_users =
        new_container.is_some_and(|new| new.ids.is_some() || with_all_users().is_empty());
    let maps = new_container.filter(|_| has_new_users).map(|new| IdMaps::new(new.ids));
    let parent = process::pidfd_open(process::getpid(), PidfdFlags::empty())
        .map_err(|error| (Stage::Process, error.into()))?;
    let mut sockets = Vec::with_capacity(new_container.map_or(0, |new| new.ports.len()));
    let (mut listener, mut failure, mut copies) = (None, None, Copies::default());
    let mut terminal = None;
    let mut start = || -> Result<(), (Stage, Errno)> {
        if let Some(container) = &plan.container {
            furnish(container, maps.as_ref(), &mut sockets)?;
        }
        detach(parent.as_fd()).map_err(|error| (Stage::Process, error))?;
        let mut streams = plan.streams;
        if plan.has_terminal {
            let ends = open_controlling().map_err(|error| (Stage::Process, error))?;
            streams = [terminal.insert(ends)[1].as_fd(); 3];
        }
        if let Some(directory) = &plan.directory {
            process::chdir(directory.as_c_str()).map_err(|error| (Stage::Directory, error))?;
        }
        // `execve` lays out the address space according to the stack limit.
        crate::limits::enforce_initial().map_err(|error| (Stage::Process, error))?;
        // A call that the filter reports would wait forever from here on, because its receiver is
        // suspended. So the filter reports neither `execve` nor the helper's `exit`.
        listener = Some(install(&plan.filter).map_err(|error| (Stage::Filter, error))?);
        // SAFETY: this is the helper, which next executes the program or ends.
        unsafe {
            copies.keep_only(streams).map_err(|error| (Stage::Descriptors, error))?;
            reset_signals();
        }
        // SAFETY: the arrays end with a null pointer, and `plan` has their strings.
        unsafe { libc::execve(plan.program.as_ptr(), arguments.as_ptr(), environment.as_ptr()) };
        Err((Stage::Program, last_error()))
    };
    let flags = match new_container {
        Some(_) if has_new_users => NAMESPACES | libc::CLONE_NEWUSER,
        Some(_) => NAMESPACES,
        None => 0,
    };
    let (entered, stage) = match &plan.container {
        Some(container) => (container.entered, Stage::Namespaces),
        None => (&[][..], Stage::Process),
    };
    // SAFETY: `start` only makes system calls, and `sockets` has the capacity for all that it adds.
    let started = unsafe { in_helper_within(entered, flags, &mut || failure = start().err()) };
    let (pid, pidfd) = started.map_err(|error| (stage, error))?;
    match (failure, listener) {
        (None, Some(fd)) => {
            Ok(Spawned { pid, pidfd, listener: Listener::new(fd), sockets, terminal })
        }
        (failure, _) => {
            reap(pidfd.as_fd());
            // Without a failure, a filter around this process has killed the helper.
            let (stage, error) = failure.unwrap_or((stage, Errno::PERM));
            Err((stage, error.into()))
        }
    }
}

/// As [`in_helper`], for a process whose namespaces are made from those of `entered`. A process cannot enter a new
/// namespace of process numbers itself, so a first helper enters the others and creates a child of ours.
///
/// # Safety
/// As [`in_helper`].
pub(super) unsafe fn in_helper_within(
    entered: &[OwnedFd],
    flags: c_int,
    work: &mut dyn FnMut(),
) -> io::Result<(i32, OwnedFd)> {
    if entered.is_empty() {
        // SAFETY: the caller's promise.
        return unsafe { in_helper(flags, work) };
    }
    let (mut stack, mut started, mut pidfd) = (Stack::new()?, Err(Errno::INTR.into()), -1);
    let mut enter = || {
        entered.iter().try_for_each(|it| move_into_link_name_space(it.as_fd(), None))?;
        // SAFETY: the caller's promise, and this function outlasts the second helper.
        unsafe { on_stack(&mut stack, flags | libc::CLONE_PARENT, work, &mut pidfd) }
    };
    // SAFETY: `enter` only makes system calls.
    let (_, first) = unsafe { in_helper(0, &mut || started = enter()) }?;
    reap(first.as_fd());
    let has_failed = started.as_ref().is_err_and(|it| it.kind() != io::ErrorKind::Interrupted);
    // SAFETY: unless `clone` has failed, the kernel has written a new descriptor before it started the second helper.
    let second = (pidfd >= 0 && !has_failed).then(|| unsafe { OwnedFd::from_raw_fd(pidfd) });
    match (started, second) {
        (Ok(pid), Some(second)) => Ok((pid, second)),
        (started, second) => {
            // If a signal has killed the first helper, the second one may still use our memory.
            if let Some(second) = second {
                let _ = process::pidfd_send_signal(&second, Signal::KILL);
                reap(second.as_fd());
            }
            Err(started.err().filter(|_| has_failed).unwrap_or(Errno::PERM.into()))
        }
    }
}

/// Returns a new TCP socket in the namespaces of a process.
pub(crate) fn socket_beside(pidfd: BorrowedFd<'_>) -> io::Result<OwnedFd> {
    let mut socket = Err(Errno::PERM);
    let kinds = ThreadNameSpaceType::USER | ThreadNameSpaceType::NETWORK;
    // A process with several threads cannot enter a user namespace.
    let mut create = || socket = move_into_thread_name_spaces(pidfd, kinds).and_then(|()| tcp());
    // SAFETY: `create` only makes system calls.
    let (_, helper) = unsafe { in_helper(0, &mut create) }?;
    reap(helper.as_fd());
    Ok(socket?)
}

/// Returns a TCP socket that does not block.
pub(crate) fn tcp() -> Result<OwnedFd, Errno> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    net::socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)
}

/// Listens on a port of the loopback interface.
pub(crate) fn listen(port: u16) -> Result<OwnedFd, Errno> {
    let socket = tcp()?;
    net::bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, port))?;
    net::listen(&socket, BACKLOG)?;
    Ok(socket)
}

/// Waits for the end of a child.
pub(crate) fn reap(pidfd: BorrowedFd<'_>) {
    let _ =
        rustix::io::retry_on_intr(|| process::waitid(WaitId::PidFd(pidfd), WaitIdOptions::EXITED));
}

/// Sets up the namespaces that this process has just entered.
fn furnish(
    container: &Container<'_>,
    maps: Option<&IdMaps>,
    sockets: &mut Vec<OwnedFd>,
) -> Result<(), (Stage, Errno)> {
    process::umask(Mode::WGRP | Mode::WOTH);
    if container.is_confined {
        // This process keeps the right for its own mounts, and loses it with `execve`.
        remove_capability_from_bounding_set(CapabilitySet::SYS_ADMIN)
            .map_err(|error| (Stage::Namespaces, error))?;
    }
    let Some(NewContainer { hostname, address, mounts, ports, .. }) = &container.new else {
        return Ok(());
    };
    let mapped = maps.map_or(Ok(()), IdMaps::write);
    mapped.and_then(|()| identify(hostname)).map_err(|error| (Stage::Namespaces, error))?;
    for port in ports {
        sockets.push(listen(*port).map_err(|error| (Stage::Namespaces, error))?);
    }
    if let Some(IpAddr::V4(address)) = address {
        add_address(*address).map_err(|error| (Stage::Namespaces, error))?;
    }
    let mut mounts = mounts.iter().enumerate();
    mounts.try_for_each(|(index, it)| it.execute().map_err(|error| (Stage::Mount(index), error)))
}

/// Gives new namespaces their host name and their loopback interface.
fn identify(hostname: &str) -> Result<(), Errno> {
    rustix::system::sethostname(hostname.as_bytes())?;
    // Container runtimes do the same. Docker makes the file read-only.
    let _ = write(c"/proc/sys/net/ipv4/ip_unprivileged_port_start", b"0");
    raise_loopback()
}

pub(super) fn write(path: &CStr, mut content: &[u8]) -> Result<(), Errno> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::CLOEXEC;
    let file = rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?;
    while !content.is_empty() {
        content = content.get(rustix::io::write(&file, content)?..).unwrap_or_default();
    }
    Ok(())
}

fn raise_loopback() -> Result<(), Errno> {
    configure(b"lo", libc::SIOCSIFFLAGS, |it| it.ifr_ifru.ifru_flags = libc::IFF_UP as i16)
}

/// Adds an address to the loopback interface, and a default route, for a program that looks for its own address.
fn add_address(address: Ipv4Addr) -> Result<(), Errno> {
    let socket_address = |value: Ipv4Addr| {
        // A port of two bytes comes first.
        let mut sa_data = [0; 14];
        sa_data.iter_mut().skip(2).zip(value.octets()).for_each(|(to, byte)| *to = byte as c_char);
        libc::sockaddr { sa_family: libc::AF_INET as _, sa_data }
    };
    for (operation, value) in
        [(libc::SIOCSIFADDR, address), (libc::SIOCSIFNETMASK, Ipv4Addr::BROADCAST)]
    {
        configure(b"lo:0", operation, |request| {
            request.ifr_ifru.ifru_addr = socket_address(value)
        })?;
    }
    // SAFETY: zero is valid for each field.
    let mut route: libc::rtentry = unsafe { std::mem::zeroed() };
    [route.rt_dst, route.rt_genmask] = [socket_address(Ipv4Addr::UNSPECIFIED); 2];
    (route.rt_gateway, route.rt_flags) =
        (socket_address(address), libc::RTF_UP | libc::RTF_GATEWAY);
    let socket = tcp()?;
    // SAFETY: the request reads one structure of this type. Few programs need the route, so it may fail.
    unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCADDRT as _, &raw const route) };
    Ok(())
}

fn configure(
    interface: &[u8],
    operation: libc::c_ulong,
    fill: impl FnOnce(&mut libc::ifreq),
) -> Result<(), Errno> {
    let socket = tcp()?;
    // SAFETY: zero is valid for each field.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name.iter_mut().zip(interface).for_each(|(to, letter)| *to = *letter as c_char);
    fill(&mut request);
    // SAFETY: the request reads one structure of this type.
    check(unsafe { libc::ioctl(socket.as_raw_fd(), operation as _, &raw const request) })
}

/// Separates this process from the terminal, ties its life to the parent's, and fixes its addresses.
fn detach(parent: BorrowedFd<'_>) -> Result<(), Errno> {
    process::setsid()?;
    process::set_parent_process_death_signal(Some(Signal::KILL))?;
    if poll(&mut [PollFd::new(&parent, PollFlags::IN)], Some(&Timespec::default()))? > 0 {
        return Err(Errno::SRCH);
    }
    // SAFETY: the argument is a number. Docker refuses the call; runs may then differ, which callers check.
    unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as _) };
    Ok(())
}

/// Removes our handlers, and the ignored and blocked signals that a program would inherit.
///
/// # Safety
/// Only a helper may call this, because it has its own copy of the handlers.
unsafe fn reset_signals() {
    // SAFETY: the caller's promise, and zero is the empty set.
    unsafe {
        for signal in 1..=SIGNAL_MAX {
            libc::signal(signal, libc::SIG_DFL);
        }
        libc::sigprocmask(libc::SIG_SETMASK, &std::mem::zeroed(), std::ptr::null_mut());
    }
}

pub(super) fn check(result: c_int) -> Result<(), Errno> {
    if result < 0 { Err(last_error()) } else { Ok(()) }
}

pub(super) fn last_error() -> Errno {
    Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)
}
