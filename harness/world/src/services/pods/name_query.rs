//! Asks a real name server for the address of a Service, over UDP (RFC 1035).

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddr};

use harness_env::net::{Arrival, DatagramPort};

use super::lookup_error::LookupError;

/// The header after its id: recursion is desired, and one question follows.
const HEADER: [u8; 10] = [1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
/// The type `A` and the class `IN`.
const ADDRESS: [u8; 4] = [0, 1, 0, 1];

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
    let mut open = BTreeSet::from_iter((0..count).map(u16::to_be_bytes));
    let labels = name.split('.').chain([""]);
    let name = labels.flat_map(|it| [it.len() as u8].into_iter().chain(it.bytes()));
    let question = Vec::from_iter(name.chain(ADDRESS));
    open.iter().for_each(|id| port.send(server, [&id[..], &HEADER, &question].concat()));
    while !open.is_empty() {
        match poll_fn(|context| port.poll_receive(context)).await {
            Arrival::Datagram(from, bytes)
                if from == server && bytes.first_chunk::<2>().is_some_and(|id| open.remove(id)) =>
            {
                check(&bytes, &is_right)?;
            }
            Arrival::Refusal(from) if from == server => return Err(LookupError::NoResponse),
            _ => {}
        }
    }
    Ok(())
}

/// Checks an answer. A record of an address ends with fields of a fixed size, so no name has to be decoded.
fn check(answer: &[u8], is_right: impl Fn(Ipv4Addr) -> bool) -> Result<(), LookupError> {
    let (header, body) = answer.split_first_chunk::<12>().ok_or(LookupError::NoResponse)?;
    // The type, the class, the time to live, the length, and the address.
    let records = body.windows(14).filter(|it| it[..4] == ADDRESS && it[8..10] == [0, 4]);
    let mut addresses = records.map(|it| Ipv4Addr::new(it[10], it[11], it[12], it[13])).peekable();
    match header[3] & 0xf {
        0 if header[6..8] == [0, 0] || addresses.peek().is_none() => Err(LookupError::NoAddress),
        0 if !addresses.any(&is_right) => Err(LookupError::WrongAddress),
        0 => Ok(()),
        3 => Err(LookupError::NxDomain),
        5 => Err(LookupError::Refused),
        _ => Err(LookupError::ServFail),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
