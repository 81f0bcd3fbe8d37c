//! Replaces hyper's limits of HTTP/2 by those of Go, for all servers and clients.
//!
//! hyper closes a connection, with all its watches, where Go continues: after 21 calls that are canceled
//! before the server accepts them, after 1,025 frames for calls that have ended, and when about 2,000 short
//! frames wait. It also refuses headers above 16 KiB.

use hyper::{client, server};

/// The flow-control window of a connection.
///
/// h2 charges up to 256 bytes for each unread DATA frame, and closes the connection when the sum exceeds half of
/// this window. The value covers a stream whose own window, 1 MiB, is full of the shortest gRPC messages.
const CONNECTION_WINDOW: u32 = 128 << 20;

/// The limits of an HTTP/2 connection. Apply them after all other settings of a builder.
#[derive(Clone, Copy, Debug)]
pub struct Http2Limits {
    /// The largest headers of a request, in bytes.
    request_headers: u32,
    /// The largest headers of a response, in bytes.
    response_headers: u32,
}

impl Http2Limits {
    /// The limits of `net/http`: `MaxHeaderBytes` of kube-apiserver, and `maxHeaderListSize` of the server and the
    /// transport in `x/net/http2`.
    pub const HTTP: Self =
        Http2Limits { request_headers: (1 << 20) + 10 * 32, response_headers: 10 << 20 };

    /// The limits of grpc-go (`internal/transport/defaults.go`).
    pub const GRPC: Self = Http2Limits { request_headers: 16 << 20, response_headers: 16 << 20 };

    /// Sets the limits of a server.
    pub fn apply_to_server<E>(self, builder: &mut server::conn::http2::Builder<E>) {
        // Canceled calls do not accumulate: hyper accepts and drops them after each batch of reads.
        builder.max_pending_accept_reset_streams(usize::MAX).max_local_error_reset_streams(None);
        builder.max_header_list_size(self.request_headers);
        builder.initial_connection_window_size(CONNECTION_WINDOW);
    }

    /// Sets the limits of a client.
    pub fn apply_to_client<E: Clone>(self, builder: &mut client::conn::http2::Builder<E>) {
        builder.max_local_error_reset_streams(None);
        builder.max_header_list_size(self.response_headers);
        builder.initial_connection_window_size(CONNECTION_WINDOW);
    }
}

#[cfg(test)]
mod tests;
