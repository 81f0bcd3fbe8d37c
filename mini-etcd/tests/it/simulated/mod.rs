//! Tests members in the simulator: power failures, partitions, disk faults and suspended leaders.

use super::server::channel;

mod cluster;
mod crashes;
mod disks;
mod grow;
mod heal;
mod idle;
mod lost_disk;
mod restart_durability;
mod sessions;
mod stop;
mod stuck_client;
mod suspended;
