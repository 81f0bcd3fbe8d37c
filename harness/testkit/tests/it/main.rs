//! Tests of the library through its public items.

mod etcd_client;
