//! The files of `/proc/net` that list sockets and routes, as proc_net(5) describes them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::devices::netlink::GATEWAY;
use super::socket::Role;
use super::stack::Stack;

const TCP_HEAD: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode";
const V6_HEAD: &str = "  sl  local_address                         remote_address                        st tx_queue \
                       rx_queue tr tm->when retrnsmt   uid  timeout inode";
const ROUTE_HEAD: &str =
    "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT";
/// The real inodes would differ between runs, so the sockets are numbered from here. The start is high, so that
/// a Unix socket, which keeps its real inode, is not mistaken for one of them.
const FIRST_INODE: u64 = 2_000_000_000;

impl Stack {
    pub fn listed_inode(&self, real: u64) -> Option<u64> {
        self.numbers.get(&real).map(|number| FIRST_INODE + number)
    }

    /// Returns the file with this name.
    pub fn table(&mut self, name: &str) -> Option<String> {
        let (is_udp, is_v6) = match name {
            "tcp" | "tcp6" | "udp" | "udp6" => (name.starts_with("udp"), name.ends_with('6')),
            "route" => {
                let gateway = hexadecimal(&GATEWAY.octets());
                return Some(format!(
                    "{ROUTE_HEAD}\neth0\t00000000\t{gateway}\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
                ));
            }
            _ => return None,
        };
        self.pump();
        let (head_end, end) = match is_udp {
            true => (" ref pointer drops", "2 0000000000000000 0"),
            false => ("", "1 0000000000000000 100 0 0 10 0"),
        };
        let mut text = format!("{}{head_end}\n", if is_v6 { V6_HEAD } else { TCP_HEAD });
        let sockets = self.sockets.iter().filter(|(_, it)| {
            (it.is_udp, it.is_v6) == (is_udp, is_v6)
                && it.local.is_some()
                && (is_udp || it.state() != 7)
        });
        for (slot, (number, socket)) in sockets.enumerate() {
            let [local, peer] = [socket.local, socket.peer].map(|it| address(it, is_v6));
            let waiting = if let Role::Listening(queue) = &socket.role { queue.len() } else { 0 };
            let (state, inode) = (socket.state(), FIRST_INODE + number);
            text += &format!(
                "{slot:4}: {local} {peer} {state:02X} 00000000:{waiting:08X} 00:00000000 00000000     0        0 {inode} {end}\n"
            );
        }
        Some(text)
    }
}

fn address(address: Option<SocketAddr>, is_v6: bool) -> String {
    let ip = match (address.map(|it| it.ip()), is_v6) {
        (Some(IpAddr::V4(ip)), false) => hexadecimal(&ip.octets()),
        (Some(IpAddr::V4(ip)), true) => hexadecimal(&ip.to_ipv6_mapped().octets()),
        (Some(IpAddr::V6(ip)), _) => hexadecimal(&ip.octets()),
        (None, false) => hexadecimal(&Ipv4Addr::UNSPECIFIED.octets()),
        (None, true) => hexadecimal(&Ipv6Addr::UNSPECIFIED.octets()),
    };
    format!("{ip}:{:04X}", address.map_or(0, |it| it.port()))
}

/// Linux prints each four bytes as a number of the machine.
fn hexadecimal(bytes: &[u8]) -> String {
    bytes.chunks(4).flat_map(|word| word.iter().rev()).map(|byte| format!("{byte:02X}")).collect()
}
