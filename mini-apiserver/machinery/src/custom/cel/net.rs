//! IP addresses and networks (apiserver 1.35 `pkg/cel/library/{ip,cidr}.go`).

use std::net::{IpAddr, Ipv4Addr};

use cel::common::types::{CelBool, CelInt, CelString, Type};
use cel::{DeclarationError, Env, ExecutionError, add_member_overload, add_overload};

use super::value::{Named, Opaque, fail};

type Ip = Opaque<IpAddr>;

impl Named for IpAddr {
    const TYPE: &'static Type = &Type::new_unspecified_type("net.IP");
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Network {
    ip: IpAddr,
    bits: u32,
}

type Cidr = Opaque<Network>;

impl Named for Network {
    const TYPE: &'static Type = &Type::new_unspecified_type("net.CIDR");
}

impl Network {
    fn parse(text: &str) -> Result<Self, String> {
        let wrong = |why: &str| {
            format!(
                "network address parse error during conversion from string: \
                 netip.ParsePrefix({text:?}): {why}"
            )
        };
        let (ip, length) = text.rsplit_once('/').ok_or_else(|| wrong("no '/'"))?;
        let ip = parse_ip(ip).map_err(|why| wrong(&why))?;
        let is_number = length.bytes().all(|byte| byte.is_ascii_digit())
            && (length.len() == 1 || !length.starts_with('0'));
        let bits = length.parse().ok().filter(|_| is_number);
        let bits = bits.ok_or_else(|| wrong(&format!("bad bits after slash: {length:?}")))?;
        match bits <= width(ip) {
            true => Ok(Network { ip, bits }),
            false => Err(wrong("prefix length out of range")),
        }
    }

    fn masked(self) -> Self {
        let mask = u128::MAX.checked_shl(width(self.ip) - self.bits).unwrap_or(0);
        let ip = match self.ip {
            IpAddr::V4(ip) => IpAddr::V4((ip.to_bits() & mask as u32).into()),
            IpAddr::V6(ip) => IpAddr::V6((ip.to_bits() & mask).into()),
        };
        Network { ip, ..self }
    }

    /// Whether a network is a part of this one.
    fn contains(self, other: Network) -> bool {
        width(self.ip) == width(other.ip)
            && self.bits <= other.bits
            && self.masked() == Network { bits: self.bits, ..other }.masked()
    }

    fn contains_ip(self, ip: IpAddr) -> bool {
        self.contains(Network { ip, bits: width(ip) })
    }
}

fn width(ip: IpAddr) -> u32 {
    if ip.is_ipv4() { 32 } else { 128 }
}

fn parse_ip(text: &str) -> Result<IpAddr, String> {
    let ip: IpAddr = text.parse().map_err(|_| {
        format!(
            "IP Address {text:?} parse error during conversion from string: ParseAddr({text:?}): \
             unable to parse IP"
        )
    })?;
    match ip {
        IpAddr::V6(ip) if ip.to_ipv4_mapped().is_some() => {
            Err(format!("IPv4-mapped IPv6 address {text:?} is not allowed"))
        }
        ip => Ok(ip),
    }
}

/// Declares the functions.
pub fn extension(env: &mut Env) -> Result<(), DeclarationError> {
    add_overload!(env, fn ip: (CelString) -> Result<Ip>)?;
    add_overload!(env, fn is_ip: (CelString) -> CelBool, name = "isIP")?;
    add_overload!(env, fn is_canonical: (CelString) -> Result<CelBool>, name = "ip.isCanonical")?;
    add_overload!(env, fn ip_to_string: (Ip) -> CelString, name = "string")?;
    add_member_overload!(env, fn family: (Ip) -> CelInt)?;
    add_member_overload!(env, fn is_unspecified: (Ip) -> CelBool)?;
    add_member_overload!(env, fn is_loopback: (Ip) -> CelBool)?;
    add_member_overload!(env, fn is_link_local_multicast: (Ip) -> CelBool)?;
    add_member_overload!(env, fn is_link_local_unicast: (Ip) -> CelBool)?;
    add_member_overload!(env, fn is_global_unicast: (Ip) -> CelBool)?;
    add_overload!(env, fn cidr: (CelString) -> Result<Cidr>)?;
    add_overload!(env, fn is_cidr: (CelString) -> CelBool, name = "isCIDR")?;
    add_overload!(env, fn cidr_to_string: (Cidr) -> CelString, name = "string")?;
    add_member_overload!(env, fn contains_ip: (Cidr, Ip) -> CelBool, name = "containsIP")?;
    add_member_overload!(env, fn contains_ip_text: (Cidr, CelString) -> Result<CelBool>,
        name = "containsIP")?;
    add_member_overload!(env, fn contains_cidr: (Cidr, Cidr) -> CelBool, name = "containsCIDR")?;
    add_member_overload!(env, fn contains_cidr_text: (Cidr, CelString) -> Result<CelBool>,
        name = "containsCIDR")?;
    add_member_overload!(env, fn ip_of: (Cidr) -> Ip, name = "ip")?;
    add_member_overload!(env, fn masked: (Cidr) -> Cidr)?;
    add_member_overload!(env, fn prefix_length: (Cidr) -> CelInt)?;
    env.add_type(IpAddr::TYPE.to_owned())?;
    env.add_type(Network::TYPE.to_owned())
}

fn ip(text: &CelString<'_>) -> Result<Ip, ExecutionError> {
    parse_ip(text.inner()).map(Opaque).map_err(fail)
}

fn is_ip(text: &CelString<'_>) -> CelBool {
    CelBool::from(parse_ip(text.inner()).is_ok())
}

fn is_canonical(text: &CelString<'_>) -> Result<CelBool, ExecutionError> {
    Ok(CelBool::from(ip(text)?.0.to_string() == text.inner()))
}

fn ip_to_string(ip: &Ip) -> CelString<'static> {
    CelString::from(ip.0.to_string())
}

fn family(ip: &Ip) -> CelInt {
    CelInt::from(if ip.0.is_ipv4() { 4 } else { 6 })
}

fn is_unspecified(ip: &Ip) -> CelBool {
    CelBool::from(ip.0.is_unspecified())
}

fn is_loopback(ip: &Ip) -> CelBool {
    CelBool::from(ip.0.is_loopback())
}

fn is_link_local_multicast(ip: &Ip) -> CelBool {
    CelBool::from(match ip.0 {
        IpAddr::V4(ip) => ip.octets()[..3] == [224, 0, 0],
        IpAddr::V6(ip) => ip.segments()[0] & 0xff0f == 0xff02,
    })
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

fn is_link_local_unicast(ip: &Ip) -> CelBool {
    CelBool::from(is_link_local(ip.0))
}

fn is_global_unicast(ip: &Ip) -> CelBool {
    let is_other = ip.0.is_unspecified()
        || ip.0 == Ipv4Addr::BROADCAST
        || ip.0.is_loopback()
        || ip.0.is_multicast()
        || is_link_local(ip.0);
    CelBool::from(!is_other)
}

fn cidr(text: &CelString<'_>) -> Result<Cidr, ExecutionError> {
    // Kubernetes repeats this.
    let why = "network address parse error during conversion from string: ";
    Network::parse(text.inner()).map(Opaque).map_err(|error| fail(format!("{why}{error}")))
}

fn is_cidr(text: &CelString<'_>) -> CelBool {
    CelBool::from(Network::parse(text.inner()).is_ok())
}

fn cidr_to_string(cidr: &Cidr) -> CelString<'static> {
    CelString::from(format!("{}/{}", cidr.0.ip, cidr.0.bits))
}

fn contains_ip(cidr: &Cidr, ip: &Ip) -> CelBool {
    CelBool::from(cidr.0.contains_ip(ip.0))
}

fn contains_ip_text(cidr: &Cidr, text: &CelString<'_>) -> Result<CelBool, ExecutionError> {
    Ok(contains_ip(cidr, &ip(text)?))
}

fn contains_cidr(network: &Cidr, other: &Cidr) -> CelBool {
    CelBool::from(network.0.contains(other.0))
}

fn contains_cidr_text(network: &Cidr, text: &CelString<'_>) -> Result<CelBool, ExecutionError> {
    Ok(contains_cidr(network, &cidr(text)?))
}

fn ip_of(cidr: &Cidr) -> Ip {
    Opaque(cidr.0.ip)
}

fn masked(cidr: &Cidr) -> Cidr {
    Opaque(cidr.0.masked())
}

fn prefix_length(cidr: &Cidr) -> CelInt {
    CelInt::from(i64::from(cidr.0.bits))
}
