//! The data of all sockets. It is here because the state owns it; the code that uses it is in `io`.

pub(crate) mod connection;
pub(crate) mod datagrams;
pub(crate) mod slot;
pub(crate) mod table;
