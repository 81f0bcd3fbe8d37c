//! Asks a real name server for the address of a Service, over UDP (RFC 1035).

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddr};

use harness_env::net::{Arrival, DatagramPort};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE, header_buffer};

use super::lookup_error::LookupError;

/// Sends `count` queries for a name at once, and waits for all answers. `is_right` checks an address.
///
/// # Errors
/// The first answer without a right address.
pub async fn ask(
    port: &dyn DatagramPort,
    server: SocketAddr,
    (name, is_right): (&str, impl Fn(Ipv4Addr) -> bool),
    count: u16,
) -> Result<(), LookupError> {
    let mut open = BTreeSet::from_iter(0..count);
    for id in &open {
        // A name that cannot be encoded cannot exist either.
        port.send(server, query(*id, name).map_err(|_| LookupError::NxDomain)?);
    }
    while !open.is_empty() {
        match poll_fn(|context| port.poll_receive(context)).await {
            Arrival::Datagram(from, bytes)
                if from == server && header_buffer::id(&bytes).is_ok_and(|id| open.remove(&id)) =>
            {
                check(&bytes, &is_right)?;
            }
            Arrival::Refusal(from) if from == server => return Err(LookupError::NoResponse),
            _ => {}
        }
    }
    Ok(())
}

fn query(id: u16, name: &str) -> simple_dns::Result<Vec<u8>> {
    let mut query = Packet::new_query(id);
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(Name::new(name)?, TYPE::A.into(), CLASS::IN.into(), false));
    query.build_bytes_vec()
}

/// Checks that a response has a right address.
fn check(response: &[u8], is_right: impl Fn(Ipv4Addr) -> bool) -> Result<(), LookupError> {
    match header_buffer::rcode(response).map_err(|_| LookupError::NoResponse)? {
        RCODE::NoError => {}
        RCODE::NameError => return Err(LookupError::NxDomain),
        RCODE::Refused => return Err(LookupError::Refused),
        _ => return Err(LookupError::ServFail),
    }
    let records = Packet::parse(response).map_err(|_| LookupError::NoAddress)?.answers;
    let addresses = Vec::from_iter(records.into_iter().filter_map(|record| match record.rdata {
        RData::A(address) => Some(Ipv4Addr::from(address)),
        _ => None,
    }));
    if addresses.is_empty() {
        return Err(LookupError::NoAddress);
    }
    addresses.into_iter().any(is_right).ok_or(LookupError::WrongAddress)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Type `A` and class `IN`.
    const ADDRESS: [u8; 4] = [0, 1, 0, 1];

    /// Returns a successful response with the address 10.96.0.N for each of `hosts`.
    fn response(name: &str, hosts: &[u8]) -> Vec<u8> {
        let mut bytes = query(0, name).unwrap();
        (bytes[2], bytes[7]) = (0x85, hosts.len() as u8);
        bytes.extend(
            hosts.iter().flat_map(|it| [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 10, 96, 0, *it]),
        );
        bytes
    }

    proptest! {
        #[test]
        fn response_passes_only_with_the_expected_address(
            name in "[a-z]{1,63}(\\.[a-z0-9-]{1,20}){0,4}",
            hosts in vec(0..8_u8, 0..6),
        ) {
            let result = check(&response(&name, &hosts), |it| it.octets() == [10, 96, 0, 7]);
            prop_assert_eq!(result.is_ok(), hosts.contains(&7));
        }

        #[test]
        fn damaged_response_invents_no_address(changes in vec((0..51_usize, 0..=254_u8), 1..6)) {
            let mut bytes = response("a", &[1, 2]);
            changes.into_iter().for_each(|(at, byte)| bytes[at] = byte);
            prop_assert!(check(&bytes, |it| it.is_broadcast()).is_err());
        }
    }

    #[test]
    fn answer_needs_success_and_the_address_of_the_service() {
        let answer = |code: u8, count: u8| {
            let header = [0, 0, 0x85, code, 0, 1, 0, count, 0, 0, 0, 0];
            let record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 10, 96, 0, 7];
            [&header[..], b"\x01a\0", &ADDRESS, &record.repeat(count.into())].concat()
        };
        let own = |it| it == Ipv4Addr::new(10, 96, 0, 7);
        assert_eq!([check(&answer(0, 1), own), check(&answer(0, 2), |_| true)], [Ok(()); 2]);
        assert_eq!(check(&answer(0, 1), |it| it.is_loopback()), Err(LookupError::WrongAddress));
        let errors = [0, 2, 3, 5].map(|code| check(&answer(code, 0), own));
        assert_eq!(
            errors,
            [
                LookupError::NoAddress,
                LookupError::ServFail,
                LookupError::NxDomain,
                LookupError::Refused
            ]
            .map(Err)
        );
        let whole = answer(0, 1);
        assert!((0..whole.len()).all(|end| check(&whole[..end], own).is_err()));
    }
}
