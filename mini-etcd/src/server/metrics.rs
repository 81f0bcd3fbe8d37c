//! The metrics of a member in Prometheus format. Names, types and meanings are those of etcd 3.4;
//! metrics of its implementation (Go's runtime, bbolt, the v2 store) are missing.

use std::fmt::{Display, Write};

use super::counters::Durations;
use super::shared::Shared;
use crate::raft::NONE;

/// The text of the page.
#[derive(Default)]
struct Page(String);

impl Page {
    fn head(&mut self, name: &str, kind: &str, help: &str) {
        writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}").expect("a string grows");
    }

    fn line(&mut self, name: &str, value: impl Display) {
        writeln!(self.0, "{name} {value}").expect("a string grows");
    }

    fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.head(name, "gauge", help);
        self.line(name, value);
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.head(name, "counter", help);
        self.line(name, value);
    }

    /// Appends a gauge with value 1 and the information in its label.
    fn label(&mut self, name: &str, help: &str, label: &str, value: &str) {
        self.head(name, "gauge", help);
        self.line(&format!("{name}{{{label}=\"{value}\"}}"), 1);
    }

    fn histogram(&mut self, name: &str, help: &str, durations: &Durations) {
        self.head(name, "histogram", help);
        let seen = durations.get();
        for (n, count) in seen.0.iter().enumerate() {
            let below = f64::from(1u32 << n) / 1000.0;
            self.line(&format!("{name}_bucket{{le=\"{below}\"}}"), count);
        }
        self.line(&format!("{name}_bucket{{le=\"+Inf\"}}"), seen.2);
        self.line(&format!("{name}_sum"), seen.1.as_secs_f64());
        self.line(&format!("{name}_count"), seen.2);
    }
}

impl Shared {
    /// Returns the page `/metrics`.
    pub fn metrics_page(&self) -> String {
        let mut page = Page::default();
        self.server_metrics(&mut page);
        self.store_metrics(&mut page);
        page.0
    }

    fn server_metrics(&self, page: &mut Page) {
        let (metrics, leader, progress) = (&self.metrics, self.leader.get(), self.progress.get());
        let profile = self.config.profile;
        let cluster = profile.cluster_version();
        let minor = cluster.rsplit_once('.').map_or(cluster, |(minor, _)| minor);
        let me = self.state().membership.members.get(&self.id).cloned().unwrap_or_default();
        page.label("etcd_cluster_version", "Which version is running.", "cluster_version", minor);
        page.label(
            "etcd_server_version",
            "Which version is running.",
            "server_version",
            profile.version(),
        );
        page.label(
            "etcd_server_id",
            "Server or member ID in hexadecimal format.",
            "server_id",
            &format!("{:x}", self.id),
        );
        let flag = u8::from;
        let help = "Whether or not a leader exists. 1 is existence, 0 is not.";
        page.gauge("etcd_server_has_leader", help, flag(leader.id != NONE));
        let help = "Whether or not this member is a leader. 1 if is, 0 otherwise.";
        page.gauge("etcd_server_is_leader", help, flag(leader.id == self.id));
        let help = "Whether or not this member is a learner. 1 if is, 0 otherwise.";
        page.gauge("etcd_server_is_learner", help, flag(me.is_learner));
        let help = "The number of leader changes seen.";
        page.counter("etcd_server_leader_changes_seen_total", help, leader.elected);
        let help = "The total number of consensus proposals committed.";
        page.gauge("etcd_server_proposals_committed_total", help, progress.commit);
        let help = "The total number of consensus proposals applied.";
        page.gauge("etcd_server_proposals_applied_total", help, progress.applied);
        let help = "The current number of pending proposals to commit.";
        page.gauge("etcd_server_proposals_pending", help, self.pending());
        let help = "The total number of failed proposals seen.";
        page.counter("etcd_server_proposals_failed_total", help, metrics.proposals_failed.get());
        let help = "The total number of failed read indexes seen.";
        page.counter("etcd_server_read_indexes_failed_total", help, metrics.reads_failed.get());
        let help = "Current backend storage quota size in bytes.";
        page.gauge("etcd_server_quota_backend_bytes", help, self.config.quota_bytes.unwrap_or(0));
        let help = "The latency distributions of fsync called by WAL.";
        page.histogram("etcd_disk_wal_fsync_duration_seconds", help, &metrics.wal_syncs);
        let help = "The total number of granted leases.";
        page.counter("etcd_debugging_lease_granted_total", help, metrics.leases_granted.get());
        let help = "The total number of revoked leases.";
        page.counter("etcd_debugging_lease_revoked_total", help, metrics.leases_revoked.get());
        let help = "The number of renewed leases seen by the leader.";
        page.counter("etcd_debugging_lease_renewed_total", help, metrics.leases_renewed.get());
    }

    fn store_metrics(&self, page: &mut Page) {
        let (revision, compacted, keys, records) = {
            let store = &self.state().store;
            (store.revision(), store.compacted(), store.keys(), store.bytes())
        };
        let (size, in_use) = self.database.size(records);
        let metrics = &self.metrics;
        let help = "The current revision of store.";
        page.gauge("etcd_debugging_mvcc_current_revision", help, revision);
        let help = "The revision of the last compaction in store.";
        page.gauge("etcd_debugging_mvcc_compact_revision", help, compacted);
        page.gauge("etcd_debugging_mvcc_keys_total", "Total number of keys.", keys);
        let help = "Total size of the underlying database physically allocated in bytes.";
        page.gauge("etcd_mvcc_db_total_size_in_bytes", help, size);
        let help = "Total size of the underlying database logically in use in bytes.";
        page.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", help, in_use);
        let totals = [
            ("range", &metrics.ranges),
            ("put", &metrics.puts),
            ("delete", &metrics.deletes),
            ("txn", &metrics.txns),
        ];
        for (what, total) in totals {
            let help = format!("Total number of {what}s seen by this member.");
            page.counter(&format!("etcd_mvcc_{what}_total"), &help, total.get());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn histogram_buckets_are_cumulative() {
        let durations = Durations::default();
        durations.add(Duration::from_millis(3));
        durations.add(Duration::from_secs(60));
        let mut page = Page::default();
        page.histogram("h", "Help.", &durations);
        for line in
            ["h_bucket{le=\"0.002\"} 0", "h_bucket{le=\"0.004\"} 1", "h_bucket{le=\"8.192\"} 1"]
        {
            assert!(page.0.contains(line), "{}", page.0);
        }
        assert!(
            page.0.ends_with("h_bucket{le=\"+Inf\"} 2\nh_sum 60.003\nh_count 2\n"),
            "{}",
            page.0
        );
    }
}
