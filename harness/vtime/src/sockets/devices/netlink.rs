//! The interfaces of a program, and the requests of `rtnetlink(7)` that read them and their addresses and routes.
//!
//! The numbers are those of linux/netlink.h, linux/rtnetlink.h, linux/if_link.h and linux/if_addr.h.

use std::net::Ipv4Addr;

/// The indexes of the interfaces.
pub const LOOPBACK: i32 = 1;
pub const ETHERNET: i32 = 2;
/// The next hop of the default route.
pub const GATEWAY: Ipv4Addr = Ipv4Addr::new(169, 254, 1, 1);

const NETLINK_ROUTE: i32 = 0;
const HEAD: usize = 16;
/// The types of messages. An answer has the type of its request minus two.
const ERROR: u16 = 2;
const DONE: u16 = 3;
const GET_LINK: u16 = 18;
const GET_ADDRESS: u16 = 22;
const GET_ROUTE: u16 = 26;
/// The flags of messages.
const REQUEST: u16 = 1;
const MULTI: u16 = 2;
const ACK: u16 = 4;
const DUMP: u16 = 0x300;
const INET: u8 = 2;
const INET6: u8 = 10;
const EPERM: i32 = 1;
const ENODEV: i32 = 19;
const EINVAL: i32 = 22;
const EOPNOTSUPP: i32 = 95;
const ENETUNREACH: i32 = 101;

pub struct Device {
    pub name: &'static str,
    pub index: i32,
    pub ip: Ipv4Addr,
    pub prefix: u8,
    pub flags: u32,
    pub mtu: i32,
    /// The type of its hardware address, and that address.
    pub hardware: (u16, [u8; 6]),
}

/// Returns the interfaces of a program with an address.
pub fn devices(ip: Ipv4Addr) -> [Device; 2] {
    let (up, loopback, broadcast_and_multicast) = (0x1_0041, 0x8, 0x1002);
    let [a, b, c, d] = ip.octets();
    [
        Device {
            name: "lo",
            index: LOOPBACK,
            ip: Ipv4Addr::LOCALHOST,
            prefix: 8,
            flags: up | loopback,
            mtu: 65_536,
            hardware: (772, [0; 6]),
        },
        // A locally administered address that differs between interfaces.
        Device {
            name: "eth0",
            index: ETHERNET,
            ip,
            prefix: 32,
            flags: up | broadcast_and_multicast,
            mtu: 1500,
            hardware: (1, [2, 0, a, b, c, d]),
        },
    ]
}

/// Answers the requests of a datagram from the socket `port`. Those of other protocols are not supported, so that `ss`
/// reads `/proc/net` instead.
pub fn answer(mut requests: &[u8], protocol: i32, port: u32, ip: Ipv4Addr) -> Vec<u8> {
    let mut all = Vec::new();
    while let Some(head) = requests.first_chunk::<HEAD>() {
        let length = u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize;
        let Some(body) = requests.get(HEAD..length) else { break };
        requests = requests.get(length.next_multiple_of(4)..).unwrap_or_default();
        let [kind, flags] = [4, 6].map(|at| u16::from_le_bytes([head[at], head[at + 1]]));
        let mut add = |kind: u16, flags: u16, body: &[u8]| {
            let length = ((HEAD + body.len()) as u32).to_le_bytes();
            all.extend(
                [
                    &length[..],
                    &kind.to_le_bytes(),
                    &flags.to_le_bytes(),
                    &head[8..12],
                    &port.to_le_bytes(),
                    body,
                ]
                .concat(),
            );
        };
        let is_dump = flags & DUMP != 0;
        let result = match kind {
            _ if flags & REQUEST == 0 || kind < 16 => continue,
            _ if protocol != NETLINK_ROUTE => Err(EOPNOTSUPP),
            _ if kind % 4 != 2 => Err(EPERM),
            _ if is_dump => Ok(dump(kind, body.first().copied().unwrap_or(0), ip)),
            _ => get(kind, body, ip).map(|it| vec![it]),
        };
        let outcome = |error: i32| [&(-error).to_le_bytes()[..], head].concat();
        for body in result.iter().flatten() {
            add(kind - 2, if is_dump { MULTI } else { 0 }, body);
        }
        match result {
            Err(error) => add(ERROR, 0, &outcome(error)),
            Ok(_) if is_dump => add(DONE, MULTI, &[0; 4]),
            Ok(_) if flags & ACK != 0 => add(ERROR, 0, &outcome(0)),
            Ok(_) => {}
        }
    }
    all
}

fn dump(kind: u16, family: u8, ip: Ipv4Addr) -> Vec<Vec<u8>> {
    let (devices, has) = (devices(ip), |wanted| family == 0 || family == wanted);
    match kind {
        GET_LINK => devices.iter().map(link).collect(),
        GET_ADDRESS => {
            let of_v4 = devices.iter().filter(|_| has(INET)).map(|it| {
                let ip = it.ip.octets();
                address([INET, it.prefix], it, &[(1, &ip), (2, &ip), (3, &with_zero(it.name))])
            });
            let of_v6 = address([INET6, 128], &devices[0], &[(1, &1_u128.to_be_bytes())]);
            of_v4.chain(has(INET6).then_some(of_v6)).collect()
        }
        GET_ROUTE if has(INET) => vec![route(None, ip)],
        _ => Vec::new(),
    }
}

fn get(kind: u16, body: &[u8], ip: Ipv4Addr) -> Result<Vec<u8>, i32> {
    match kind {
        GET_LINK => {
            let name = attribute(body, 16, 3).and_then(|it| it.split(|byte| *byte == 0).next());
            let is_meant = |it: &&Device| {
                body.get(4..8) == Some(&it.index.to_le_bytes()) || name == Some(it.name.as_bytes())
            };
            devices(ip).iter().find(is_meant).map(link).ok_or(ENODEV)
        }
        GET_ROUTE if body.first() == Some(&INET6) => Err(ENETUNREACH),
        GET_ROUTE => {
            let to: [u8; 4] =
                attribute(body, 12, 1).and_then(|it| it.try_into().ok()).ok_or(EINVAL)?;
            Ok(route(Some(to.into()), ip))
        }
        _ => Err(EOPNOTSUPP),
    }
}

/// Returns a `struct ifinfomsg` with the hardware address, the name, the MTU, the length of the queue and the state.
fn link(device: &Device) -> Vec<u8> {
    let (kind, hardware) = device.hardware;
    let state = [if device.index == LOOPBACK { 0 } else { 6 }];
    let head = [
        &[0, 0][..],
        &kind.to_le_bytes(),
        &device.index.to_le_bytes(),
        &device.flags.to_le_bytes(),
        &[0; 4],
    ];
    let (name, mtu) = (with_zero(device.name), device.mtu.to_le_bytes());
    encode(&head.concat(), &[(1, &hardware), (3, &name), (4, &mtu), (13, &[0; 4]), (16, &state)])
}

/// Returns a `struct ifaddrmsg` of a permanent address.
fn address([family, prefix]: [u8; 2], device: &Device, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let scope = if device.index == LOOPBACK { 254 } else { 0 };
    encode(&[[family, prefix, 0x80, scope], device.index.to_le_bytes()].concat(), attributes)
}

/// Returns the `struct rtmsg` of the default route, or that to an address, with its interface and its source.
fn route(to: Option<Ipv4Addr>, ip: Ipv4Addr) -> Vec<u8> {
    let (local, destination) =
        (to.filter(|it| it.is_loopback() || *it == ip), to.map(|it| it.octets()));
    let (index, kind) = if local.is_some() { (LOOPBACK, 2) } else { (ETHERNET, 1) };
    let (index, source, gateway) =
        (index.to_le_bytes(), local.unwrap_or(ip).octets(), GATEWAY.octets());
    let mut attributes: Vec<(u16, &[u8])> = vec![(4, &index), (7, &source)];
    attributes.extend(destination.as_ref().map(|it| (1, &it[..])));
    attributes.extend(local.is_none().then_some((5, &gateway[..])));
    encode(
        &[INET, if to.is_some() { 32 } else { 0 }, 0, 0, 254, 3, 0, kind, 0, 0, 0, 0],
        &attributes,
    )
}

fn with_zero(name: &str) -> Vec<u8> {
    [name.as_bytes(), &[0]].concat()
}

fn encode(head: &[u8], attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut bytes = head.to_vec();
    for (kind, data) in attributes {
        bytes.extend(
            [&(data.len() as u16 + 4).to_le_bytes()[..], &kind.to_le_bytes(), data].concat(),
        );
        bytes.resize(bytes.len().next_multiple_of(4), 0);
    }
    bytes
}

/// Finds an attribute behind a structure of `start` bytes.
fn attribute(body: &[u8], mut start: usize, wanted: u16) -> Option<&[u8]> {
    loop {
        let [a, b, c, d] = *body.get(start..)?.first_chunk()?;
        let end = start + usize::from(u16::from_le_bytes([a, b]));
        let data = body.get(start + 4..end)?;
        if u16::from_le_bytes([c, d]) == wanted {
            return Some(data);
        }
        start = end.next_multiple_of(4);
    }
}
