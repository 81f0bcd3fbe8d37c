//! Name lookups, network interfaces and environment variables.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ptr::{null, null_mut};

use libc::{AF_INET, AF_INET6, AF_UNSPEC, addrinfo, hostent, ifaddrs, sockaddr_in};

use super::files::Name;
use crate::posix::socket_abi::address::encode;
use crate::posix::{Lookup, Variable, environment, is_director, with_system};
use crate::process::refused_call::{Call, refuse};
use crate::state::{current, with_state};
use crate::thread::handoff::on_run_thread;
use crate::thread::os::is_run_process;
use crate::thread::role::{Role, is_inside, role};

overrides! {
    fn getaddrinfo(
        name: *const c_char, service: *const c_char, hints: *const addrinfo, list: *mut *mut addrinfo
    ) -> c_int {
        if !is_inside() {
            return refuse(Call::Socket).then_some(libc::EAI_FAIL);
        }
        let hints = hints.as_ref().copied().unwrap_or(std::mem::zeroed());
        let addresses = look_up(text(name), text(service), &hints)?;
        Some(addresses.map(|it| *list = linked_list(&it, hints.ai_socktype)).err().unwrap_or(0))
    }

    fn getnameinfo(
        address: *const libc::sockaddr,
        length: u32,
        host: *mut c_char,
        room: u32,
        port: *mut c_char,
        port_room: u32,
        flags: c_int
    ) -> c_int {
        // Simulated addresses have no reverse records.
        let flags = is_host().then_some(flags | libc::NI_NUMERICHOST)?;
        Some(getnameinfo::real(address, length, host, room, port, port_room, flags))
    }

    fn getifaddrs(list: *mut *mut ifaddrs) -> c_int {
        let own = || with_state(|state| Some(state.process(current::process()?)?.ip))?;
        *list = interfaces(is_inside().then(|| on_run_thread(own))??);
        Some(0)
    }

    fn getenv(name: *const c_char) -> *const c_char {
        match with_system(|system| text(name).map(|name| system.variable(name)))?? {
            Variable::Inherited => None,
            Variable::Unset => Some(null()),
            Variable::Set(value) => Some(value.as_ptr()),
        }
    }
}

/// Refuses the older resolver functions, which would query the real name server.
macro_rules! refused_resolvers {
    ($(fn $name:ident $arguments:tt -> $result:ty = $failure:expr;)*) => {
        overrides! {$(
            fn $name $arguments -> $result {
                (is_host() && refuse(Call::Resolver)).then_some($failure)
            }
        )*}
    };
}

refused_resolvers! {
    fn gethostbyname(name: Name) -> *mut hostent = null_mut();
    fn gethostbyname2(name: Name, family: c_int) -> *mut hostent = null_mut();
    fn gethostbyaddr(address: *const c_void, length: u32, family: c_int) -> *mut hostent = null_mut();
    fn gethostbyname_r(
        name: Name, entry: *mut hostent, buffer: *mut c_char, room: usize, result: *mut *mut hostent, error: *mut c_int
    ) -> c_int = -1;
    fn gethostbyname2_r(
        name: Name, family: c_int,
        entry: *mut hostent, buffer: *mut c_char, room: usize, result: *mut *mut hostent, error: *mut c_int
    ) -> c_int = -1;
    fn gethostbyaddr_r(
        address: *const c_void, length: u32, family: c_int,
        entry: *mut hostent, buffer: *mut c_char, room: usize, result: *mut *mut hostent, error: *mut c_int
    ) -> c_int = -1;
    fn res_query(name: Name, class: c_int, kind: c_int, response: *mut u8, room: c_int) -> c_int = -1;
    fn res_search(name: Name, class: c_int, kind: c_int, response: *mut u8, room: c_int) -> c_int = -1;
    fn res_nquery(
        state: *mut c_void, name: Name, class: c_int, kind: c_int, response: *mut u8, room: c_int
    ) -> c_int = -1;
    fn res_nsearch(
        state: *mut c_void, name: Name, class: c_int, kind: c_int, response: *mut u8, room: c_int
    ) -> c_int = -1;
}

fn is_host() -> bool {
    role() != Role::Outside && !is_director()
}

unsafe fn text<'a>(text: *const c_char) -> Option<&'a str> {
    (!text.is_null()).then(|| CStr::from_ptr(text).to_str().unwrap_or_default())
}

/// Returns the addresses or an `EAI_*` code, or `None` if the real resolver should answer.
fn look_up(
    name: Option<&str>,
    service: Option<&str>,
    hints: &addrinfo,
) -> Option<Result<Vec<SocketAddr>, c_int>> {
    let mut ips: Vec<IpAddr> = match name {
        // The C library needs no name server for these.
        None => return None,
        Some(_) if hints.ai_flags & libc::AI_NUMERICHOST != 0 => return None,
        Some("localhost") if is_director() => return None,
        Some("localhost") => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        Some(name) => {
            let may_be_real = is_director();
            match with_system(|system| system.resolve(name, may_be_real)) {
                Some(Lookup::Found(ips)) => ips,
                Some(Lookup::Failed) => return Some(Err(libc::EAI_AGAIN)),
                Some(Lookup::Unknown) | None if may_be_real => return None,
                Some(Lookup::Unknown) | None => Vec::new(),
            }
        }
    };
    ips.retain(|ip| [AF_UNSPEC, family(*ip)].contains(&hints.ai_family));
    Some(match service.map_or(Ok(0), str::parse) {
        Err(_) => Err(libc::EAI_SERVICE),
        Ok(_) if ips.is_empty() => Err(libc::EAI_NONAME),
        Ok(port) => Ok(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()),
    })
}

fn family(ip: IpAddr) -> c_int {
    if ip.is_ipv6() { AF_INET6 } else { AF_INET }
}

/// glibc's `freeaddrinfo` frees one block per entry.
unsafe fn linked_list(addresses: &[SocketAddr], socket_type: c_int) -> *mut addrinfo {
    let mut list = null_mut();
    for address in addresses.iter().rev() {
        let bytes = encode(Some(*address), address.is_ipv6());
        let entry = allocate::<addrinfo>(bytes.len());
        entry.add(1).cast::<u8>().copy_from(bytes.as_ptr(), bytes.len());
        (*entry).ai_family = family(address.ip());
        (*entry).ai_socktype = if socket_type == 0 { libc::SOCK_STREAM } else { socket_type };
        (*entry).ai_addr = entry.add(1).cast();
        (*entry).ai_addrlen = bytes.len() as u32;
        (*entry).ai_next = std::mem::replace(&mut list, entry);
    }
    list
}

#[repr(C)]
struct Interface {
    entry: ifaddrs,
    address: sockaddr_in,
    mask: sockaddr_in,
}

impl Interface {
    unsafe fn fill(&mut self, name: &'static CStr, ip: IpAddr, flags: c_int) {
        self.address = socket_address(ip);
        self.mask = socket_address([255, 0, 0, 0].into());
        self.entry.ifa_name = name.as_ptr().cast_mut();
        self.entry.ifa_flags = (flags | libc::IFF_UP | libc::IFF_RUNNING) as u32;
        self.entry.ifa_addr = (&raw mut self.address).cast();
        self.entry.ifa_netmask = (&raw mut self.mask).cast();
    }
}

unsafe fn socket_address(ip: IpAddr) -> sockaddr_in {
    let bytes = encode(Some(SocketAddr::new(ip, 0)), false);
    bytes.as_ptr().cast::<sockaddr_in>().read_unaligned()
}

/// glibc's `freeifaddrs` frees one block for the whole list.
unsafe fn interfaces(own: IpAddr) -> *mut ifaddrs {
    let list = allocate::<[Interface; 2]>(0);
    let [loopback, ethernet] = &mut *list;
    loopback.fill(c"lo", Ipv4Addr::LOCALHOST.into(), libc::IFF_LOOPBACK);
    ethernet.fill(c"eth0", own, 0);
    loopback.entry.ifa_next = &raw mut ethernet.entry;
    list.cast()
}

unsafe fn allocate<T>(extra_bytes: usize) -> *mut T {
    let block = libc::calloc(1, size_of::<T>() + extra_bytes);
    assert!(!block.is_null(), "out of memory");
    block.cast()
}

/// `std::env::vars` reads `environ` itself, and shows only by asking for the length of its first entry.
#[unsafe(no_mangle)]
unsafe extern "C" fn strlen(text: *const c_char) -> usize {
    // A run with its own process lists the variables of its hosts.
    if is_inside() && environment::is_first_entry(text) && !is_run_process() {
        with_system(|system| system.on_variable_listing());
    }
    // This needs no `dlsym`, and the compiler does not turn it into a call of `strlen`.
    libc::strchrnul(text, 0).offset_from_unsigned(text)
}
