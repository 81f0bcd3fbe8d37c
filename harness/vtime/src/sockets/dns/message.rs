//! Answers a DNS query from a set of records. A fuzz target includes this file, so it imports nothing from this crate.

use std::net::Ipv4Addr;

use simple_dns::rdata::{RData, SRV};
use simple_dns::{
    CLASS, Name, OPCODE, Packet, PacketFlag, QTYPE, Question, RCODE, ResourceRecord, header_buffer,
};

/// The size limit of a UDP response. A client retries over TCP if the response is truncated.
pub const DATAGRAM_MAX: usize = 512;
const HEADER_SIZE: usize = 12;
const ALIASES_MAX: usize = 8;
/// The default TTL of CoreDNS's `kubernetes` plugin.
const SECONDS_TO_LIVE: u32 = 5;

/// A record of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Record {
    /// `A`.
    Address(Ipv4Addr),
    /// `CNAME`: the name has the records of this one.
    Alias(String),
    /// `PTR`: the name of an address, for a name below `in-addr.arpa`.
    Pointer(String),
    /// `SRV`.
    Service {
        /// The port.
        port: u16,
        /// The name of the host.
        target: String,
    },
}

impl Record {
    /// Returns `None` if the record contains an invalid name.
    fn data(&self) -> Option<RData<'static>> {
        let name = |text: &str| Name::new(text).ok().map(Name::into_owned);
        Some(match self {
            Record::Address(ip) => RData::A((*ip).into()),
            Record::Alias(target) => RData::CNAME(name(target)?.into()),
            Record::Pointer(target) => RData::PTR(name(target)?.into()),
            Record::Service { port, target } => {
                RData::SRV(SRV { priority: 0, weight: 100, port: *port, target: name(target)? })
            }
        })
    }
}

/// Returns the records of a name, or `None` if the server fails.
type Resolve<'a> = dyn Fn(&str) -> Option<Vec<Record>> + 'a;

/// Returns the response to a message, or `None` if it is not a query. `size_max` is at least [`DATAGRAM_MAX`].
pub fn answer(query: &[u8], size_max: usize, resolve: &Resolve<'_>) -> Option<Vec<u8>> {
    if header_buffer::has_flags(query, PacketFlag::RESPONSE).ok()? {
        return None;
    }
    let mut reply = Packet::new_reply(header_buffer::id(query).ok()?);
    *reply.opcode_mut() = header_buffer::opcode(query).ok()?;
    reply.set_flags(PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_AVAILABLE);
    if header_buffer::has_flags(query, PacketFlag::RECURSION_DESIRED).ok()? {
        reply.set_flags(PacketFlag::RECURSION_DESIRED);
    }
    *reply.rcode_mut() = match question(query) {
        _ if reply.opcode() != OPCODE::StandardQuery => RCODE::NotImplemented,
        None => RCODE::FormatError,
        Some(question) => {
            let code = look_up(&question, resolve, &mut reply.answers);
            reply.questions.push(question);
            code
        }
    };
    loop {
        let bytes = reply.build_bytes_vec_compressed().ok()?;
        if bytes.len() <= size_max {
            return Some(bytes);
        }
        reply.set_flags(PacketFlag::TRUNCATION);
        reply.answers.pop()?;
        // No record is shorter than the header, so this skips only attempts that cannot fit.
        reply.answers.truncate(size_max / HEADER_SIZE);
    }
}

/// Returns the question of a well-formed query that has exactly one.
fn question(query: &[u8]) -> Option<Question<'static>> {
    let [question] = <[_; 1]>::try_from(Packet::parse(query).ok()?.questions).ok()?;
    Some(question.into_owned())
}

/// Adds the records that answer a question, after the aliases that lead to them.
fn look_up<'a>(
    question: &Question<'a>,
    resolve: &Resolve<'_>,
    answers: &mut Vec<ResourceRecord<'a>>,
) -> RCODE {
    let mut owner = question.qname.clone();
    for _ in 0..ALIASES_MAX {
        let Some(records) = resolve(&owner.to_string().to_ascii_lowercase()) else {
            return RCODE::ServerFailure;
        };
        if records.is_empty() {
            return RCODE::NameError;
        }
        let mut next = None;
        for data in records.iter().filter_map(Record::data) {
            match &data {
                _ if [QTYPE::ANY, data.type_code().into()].contains(&question.qtype) => {}
                RData::CNAME(target) => next = Some(target.0.clone()),
                _ => continue,
            }
            answers.push(ResourceRecord::new(owner.clone(), CLASS::IN, SECONDS_TO_LIVE, data));
        }
        let Some(target) = next else { break };
        owner = target;
    }
    RCODE::NoError
}
