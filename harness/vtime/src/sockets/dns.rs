//! The name server of the programs. It answers at once, at port 53 of every address outside of their interface.

mod message;

use harness_env::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub use message::Record;
pub(super) use message::{DATAGRAM_MAX, answer};

pub(super) const PORT: u16 = 53;

/// Answers the queries of a TCP connection, each after its length.
pub(super) async fn serve(
    mut stream: Box<dyn Stream>,
    resolve: impl Fn(&str) -> Option<Vec<Record>>,
) {
    while let Ok(length) = stream.read_u16().await {
        let mut query = vec![0; length.into()];
        let answer = match stream.read_exact(&mut query).await {
            Ok(_) => answer(&query, u16::MAX.into(), &resolve),
            Err(_) => None,
        };
        let Some(answer) = answer else { return };
        let framed = [&(answer.len() as u16).to_be_bytes()[..], &answer].concat();
        if stream.write_all(&framed).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use simple_dns::{PacketFlag, RCODE, header_buffer};

    use super::*;

    fn resolve(name: &str) -> Option<Vec<Record>> {
        let address = Record::Address([10, 0, 0, 1].into());
        Some(match name {
            "fails" => return None,
            "one" => vec![address],
            "many" => vec![address; 100],
            "alias" => vec![Record::Alias("ONE.".to_owned())],
            "loop" => vec![Record::Alias("loop".to_owned())],
            _ => Vec::new(),
        })
    }

    fn query(label: &str, kind: u8) -> Vec<u8> {
        let header = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, label.len() as u8];
        [&header, label.as_bytes(), &[0, 0, kind, 0, 1]].concat()
    }

    #[test]
    fn response_repeats_the_question_and_has_the_records_that_fit() {
        let (a, aaaa, tlsa) = (1, 28, 52);
        for (label, kind, code, count) in [
            ("oNe", a, RCODE::NoError, 1),
            ("one", aaaa, RCODE::NoError, 0),
            ("one", tlsa, RCODE::NoError, 0),
            ("none", a, RCODE::NameError, 0),
            ("fails", a, RCODE::ServerFailure, 0),
            ("alias", a, RCODE::NoError, 2),
            ("loop", a, RCODE::NoError, 8),
            ("many", a, RCODE::NoError, 30),
        ] {
            let query = query(label, kind);
            let reply = answer(&query, DATAGRAM_MAX, &resolve).unwrap();
            assert_eq!(reply[12..query.len()], query[12..]);
            assert_eq!(header_buffer::rcode(&reply).unwrap(), code, "{label}");
            assert_eq!(header_buffer::answers(&reply).unwrap(), count, "{label}");
            assert_eq!(
                header_buffer::has_flags(&reply, PacketFlag::TRUNCATION).unwrap(),
                label == "many"
            );
        }
    }

    proptest! {
        #[test]
        fn damaged_query_gets_a_response_that_fits(at in 3..22_usize, byte: u8, length in 0..40_usize) {
            let mut query = query("many", 1);
            query[at] = byte;
            query.resize(length, byte);
            let reply = answer(&query, DATAGRAM_MAX, &resolve);
            prop_assert_eq!(reply.is_some(), length >= 12);
            prop_assert!(reply.is_none_or(|it| it.len() <= DATAGRAM_MAX && it[..2] == query[..2]));
        }
    }
}
