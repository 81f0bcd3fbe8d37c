//! The files that would show the real machine. An `open` of one gets a file in memory, with the values of `sysinfo`.
//! So does one of [missing bytecode](crate::python).

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{Seek, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::Errno;
use rustix::process::Resource;

use super::sysinfo::{FREE_MEMORY, GIGAHERTZ, MEMORY, RESIDENT, cpu_time, ticks};
use super::{CONTINUE, Effect};
use crate::clock::UPTIME;
use crate::python::Module;
use crate::scheduler::Scheduler;

const PAGE_SIZE: u64 = 4096;
/// The names of those files that programs open relative to a folder.
const NAMES: [&str; 16] = [
    "limits",
    "stat",
    "statm",
    "status",
    "io",
    "meminfo",
    "uptime",
    "loadavg",
    "cpuinfo",
    "online",
    "possible",
    "urandom",
    "cgroup",
    "mountinfo",
    "mounts",
    "mountstats",
];

impl Scheduler {
    /// Executes an `open` for reading, of the path at an address.
    pub(super) fn open(
        &mut self,
        index: usize,
        (folder, address): (i32, u64),
        flags: i32,
    ) -> Result<Effect, Errno> {
        let given = self.process(index).read_path(address).unwrap_or_default();
        let path = match given.to_str().unwrap_or_default() {
            path if path.starts_with('/') => path.to_owned(),
            path if NAMES.contains(&path.rsplit('/').next().unwrap_or_default()) => {
                let path = self.threads[index].task.absolute(folder, path.as_ref());
                path.unwrap_or_default().to_string_lossy().into_owned()
            }
            _ => return Ok(CONTINUE),
        };
        self.note_zone(index, &path);
        let steps = Vec::from_iter(path.split('/').filter(|it| !["", "."].contains(it)));
        let fd = if let ["dev", "urandom" | "random"] = steps[..] {
            self.open_device(index)?
        } else if let Some(text) = self.generated(index, &steps) {
            in_memory(text?.as_bytes())?
        } else if let Some(bytecode) = self.bytecode(index, &given) {
            in_memory(&bytecode)?
        } else {
            return Ok(CONTINUE);
        };
        Ok(Effect::Descriptor { fd, is_closed_by_exec: flags & libc::O_CLOEXEC != 0 })
    }

    /// Returns the content of a file in `__pycache__`, if Python would otherwise have to compile it.
    fn bytecode(&mut self, index: usize, path: &Path) -> Option<Vec<u8>> {
        let compile = self.settings.compiler?;
        let bytecode = compile(&Module::wanted(&self.threads[index].task, path)?);
        if bytecode.is_err() {
            self.doubt(
                "had to compile a Python module, because a separate Python has failed to run",
            );
        }
        bytecode.ok().filter(|bytecode| !bytecode.is_empty())
    }

    /// Returns the text of a file, unless the program gets the real one.
    fn generated(&mut self, index: usize, path: &[&str]) -> Option<Result<String, Errno>> {
        let (uptime, [total, free]) = (self.uptime(), [MEMORY >> 10, FREE_MEMORY >> 10]);
        let (busy, identity) = (cpu_time(uptime), identity(&self.settings.shared.hostname));
        let text = match path {
            ["proc", "uptime"] => {
                format!("{:.2} {:.2}\n", uptime.as_secs_f64(), (uptime - busy).as_secs_f64())
            }
            // It has to agree with the `cgroup` of a process, which is that of version 2. Otherwise JMX fails.
            ["proc", "cgroups"] => {
                let names = ["cpuset", "cpu", "cpuacct", "blkio", "memory", "pids"];
                let rows = names.map(|name| format!("{name}\t0\t1\t1\n")).concat();
                format!("#subsys_name\thierarchy\tnum_cgroups\tenabled\n{rows}")
            }
            ["proc", "mounts"] => self.of_process(index, ["self", ""], "mounts")?,
            ["etc", "mtab"] if self.links_to_mounts(index) => {
                self.of_process(index, ["self", ""], "mounts")?
            }
            ["proc", "loadavg"] => "0.01 0.01 0.01 1/100 1\n".to_owned(),
            ["proc", "stat"] => {
                let times = format!("{} 0 0 {} 0 0 0 0 0 0", ticks(busy), ticks(uptime - busy));
                let boot = self.clock.wall.saturating_sub(uptime).as_secs();
                format!(
                    "cpu  {times}\ncpu0 {times}\nintr 0\nctxt 0\nbtime {boot}\nprocesses 100\nprocs_running 1\nprocs_blocked 0\n"
                )
            }
            ["proc", "meminfo"] => {
                let sizes = [
                    ("MemTotal", total),
                    ("MemFree", free),
                    ("MemAvailable", free),
                    ("Active", total - free),
                    ("CommitLimit", total),
                    ("Hugepagesize", 2048),
                ];
                let zeros = [
                    "Buffers",
                    "Cached",
                    "SwapCached",
                    "Inactive",
                    "SwapTotal",
                    "SwapFree",
                    "Dirty",
                    "Writeback",
                    "Shmem",
                    "Slab",
                    "SReclaimable",
                    "Committed_AS",
                ];
                let lines = sizes.into_iter().chain(zeros.map(|name| (name, 0)));
                lines
                    .map(|(name, size)| format!("{:<16}{size:>8} kB\n", format!("{name}:")))
                    .collect()
            }
            ["proc", "vmstat"] => format!(
                "nr_free_pages {}\npgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0\n",
                FREE_MEMORY / PAGE_SIZE
            ),
            ["proc", "cpuinfo"] => one_processor(&fs::read_to_string("/proc/cpuinfo").ok()?),
            [
                "proc",
                "diskstats" | "interrupts" | "softirqs" | "schedstat" | "zoneinfo" | "buddyinfo",
            ] => String::new(),
            ["proc", "net", "sockstat" | "sockstat6" | "softnet_stat"] => String::new(),
            ["proc", "net", name] | ["proc", _, "net", name] => {
                self.member.as_ref()?.table(name)?
            }
            ["proc", "pressure", _]
            | ["sys", "block", _, "stat"]
            | ["sys", "devices", "system", "node", _, _] => return Some(Err(Errno::NOENT)),
            ["proc", "sys", "fs", "file-nr"] => "1024\t0\t1048576\n".to_owned(),
            ["proc", "sys", "kernel", "random", "entropy_avail"] => "256\n".to_owned(),
            ["proc", "sys", "kernel", "random", "uuid"] => uuid(self.random(index).u128(..)),
            ["proc", "sys", "kernel", "random", "boot_id"] => uuid(identity.rotate_left(64)),
            ["sys", "class", "dmi", "id", "product_uuid"] => uuid(identity),
            // That of an image stays as it is.
            ["etc", "machine-id"] | ["var", "lib", "dbus", "machine-id"] => {
                let own = self.in_root(index, path)?;
                (own == fs::read_to_string("/etc/machine-id").ok()?)
                    .then(|| format!("{identity:032x}\n"))?
            }
            ["sys", "devices", "system", "cpu", "online" | "possible" | "present"] => {
                "0\n".to_owned()
            }
            ["sys", "devices", "system", "cpu", _, "cpufreq", ..] => {
                return Some(Err(Errno::NOENT));
            }
            ["sys", "fs", "cgroup", "cgroup.controllers"] => "cpu memory\n".to_owned(),
            ["sys", "fs", "cgroup", "cpu.max"] => "max 100000\n".to_owned(),
            ["sys", "fs", "cgroup", "memory.max" | "memory.high"] => "max\n".to_owned(),
            ["sys", "fs", "cgroup", "memory.current"] => format!("{RESIDENT}\n"),
            ["sys", "fs", "cgroup", _, ..] => return Some(Err(Errno::NOENT)),
            ["proc", process, "task", thread, name] => {
                self.of_process(index, [process, thread], name)?
            }
            ["proc", process, name] => self.of_process(index, [process, ""], name)?,
            _ => return None,
        };
        Some(Ok(text))
    }

    /// Returns a file of a process, or of one of its threads.
    fn of_process(&self, index: usize, [process, thread]: [&str; 2], name: &str) -> Option<String> {
        let (own, reader) = (self.process(index), self.threads[index].number);
        let (process, thread) = match process {
            "self" => (own.number, thread.to_owned()),
            "thread-self" => (own.number, reader.to_string()),
            number => (number.parse().ok()?, thread.to_owned()),
        };
        let folder = if thread.is_empty() {
            process.to_string()
        } else {
            format!("{process}/task/{thread}")
        };
        let real = || self.in_root(index, &["proc", &folder, name]);
        let real_mounts = || self.in_root(index, &["proc", &folder, "mountinfo"]);
        let mount_table = &self.settings.shared.mount_table;
        let began = self
            .processes
            .values()
            .find(|it| it.number == process)
            .map_or(Duration::ZERO, |it| it.began);
        let time = cpu_time(self.clock.elapsed.saturating_sub(began));
        let is_reader = thread.parse().unwrap_or(process) == reader;
        let rss_limit = || {
            self.with_limits(index, process, |_, it| it.get(Resource::Rss as usize).ok()).flatten()
        };
        let (kilobytes, pages) = (RESIDENT >> 10, RESIDENT / PAGE_SIZE);
        match name {
            "stat" => revise_stat(
                &real()?,
                is_reader,
                [
                    ticks(time),
                    ticks(UPTIME + began),
                    pages,
                    rss_limit().map_or(u64::MAX, |[soft, _]| soft),
                ],
            ),
            "statm" => Some(format!("{} {pages} 0 1 0 {pages} 0\n", real()?.split(' ').next()?)),
            "status" => {
                let groups = &self.settings.shared.groups.members;
                Some(revise_status(&real()?, is_reader, groups, |map, id| own.inner_id(map, id)))
            }
            "limits" => self.with_limits(index, process, |_, limits| limits.table()),
            "schedstat" => real().map(|_| format!("{} 0 1\n", time.as_nanos())),
            "cgroup" => real().map(|_| "0::/\n".to_owned()),
            "mountinfo" => Some(mount_table.mountinfo(&real_mounts()?)),
            "mounts" => Some(mount_table.mounts(&real_mounts()?)),
            "mountstats" => Some(mount_table.mountstats(&real_mounts()?)),
            "oom_score" => real().map(|_| "0\n".to_owned()),
            "io" => real().map(|text| {
                text.lines()
                    .filter_map(|it| Some(format!("{}: 0\n", it.split_once(':')?.0)))
                    .collect()
            }),
            "smaps" | "smaps_rollup" => Some(format!(
                "00400000-7ffffffff000 ---p 00000000 00:00 0 [rollup]\nRss: {kilobytes} kB\nPss: {kilobytes} kB\nPrivate_Dirty: 0 kB\nShared_Dirty: 0 kB\nSwap: 0 kB\n"
            )),
            _ => None,
        }
    }

    /// Returns whether a thread's `/etc/mtab` is the usual link into /proc.
    fn links_to_mounts(&self, index: usize) -> bool {
        let link = fs::read_link(format!("/proc/{}/root/etc/mtab", self.threads[index].task.tid));
        link.is_ok_and(|target| target.ends_with("mounts"))
    }

    /// Reads a file as a thread sees it.
    fn in_root(&self, index: usize, path: &[&str]) -> Option<String> {
        let bytes =
            fs::read(format!("/proc/{}/root/{}", self.threads[index].task.tid, path.join("/")));
        Some(String::from_utf8_lossy(&bytes.ok()?).into_owned())
    }
}

fn in_memory(content: &[u8]) -> Result<OwnedFd, Errno> {
    let mut file = File::from(memfd_create("file", MemfdFlags::CLOEXEC)?);
    file.write_all(content).and_then(|()| file.rewind()).map_err(|_| Errno::NOMEM)?;
    Ok(file.into())
}

/// Returns the bits from which the identities of a machine are made.
fn identity(hostname: &str) -> u128 {
    fastrand::Rng::with_seed(
        hostname.bytes().fold(0, |seed, byte| harness_env::rng::derive_n(seed, byte.into())),
    )
    .u128(..)
}

/// Returns a line with a UUID of version 4.
fn uuid(bits: u128) -> String {
    let text = format!("{:032x}", bits & !(0xf << 76 | 3 << 62) | 4 << 76 | 2 << 62);
    format!("{}-{}-{}-{}-{}\n", &text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..])
}

/// Returns the first entry of /proc/cpuinfo, without what changes.
fn one_processor(all: &str) -> String {
    let mut text = String::new();
    for line in all.lines().take_while(|line| !line.is_empty()) {
        let (name, value) = line.split_once(": ").unwrap_or((line.trim_end_matches(':'), ""));
        let _ = match name.trim_end() {
            "cpu MHz" => writeln!(text, "{name}: {GIGAHERTZ}000.000"),
            "siblings" | "cpu cores" => writeln!(text, "{name}: 1"),
            _ => writeln!(text, "{name}: {value}"),
        };
    }
    text + "\n"
}

/// Returns the state that a thread shows: whether it waits for us or for the kernel depends on real time.
fn state(real: &str, is_reader: bool) -> &'static str {
    match real.trim_start().chars().next() {
        Some('Z') => "Z (zombie)",
        _ if is_reader => "R (running)",
        _ => "S (sleeping)",
    }
}

/// Replaces the real inputs in a file `stat`, whose fields have the numbers of proc_pid_stat(5).
fn revise_stat(
    real: &str,
    is_reader: bool,
    [used, began, pages, rss_limit]: [u64; 4],
) -> Option<String> {
    let (start, rest) = real.rsplit_once(") ")?;
    let fields = (3..).zip(rest.split_whitespace()).map(|(number, field)| match number {
        3 => state(field, is_reader)[..1].to_owned(),
        14 => used.to_string(),
        18 => "20".to_owned(),
        22 => began.to_string(),
        24 => pages.to_string(),
        25 => rss_limit.to_string(),
        10..=13 | 15..=17 | 19 | 35 | 39 | 42..=44 | 52 => "0".to_owned(),
        _ => field.to_owned(),
    });
    Some(format!("{start}) {}\n", Vec::from_iter(fields).join(" ")))
}

/// The same for a file `status`. We have read it with the users and groups of our own namespace.
fn revise_status(
    real: &str,
    is_reader: bool,
    groups: &[u32],
    inner_id: impl Fn(&'static str, u32) -> u32,
) -> String {
    let mut text = String::new();
    for (name, value) in real.lines().filter_map(|line| line.split_once(":\t")) {
        let ids = |map| {
            let ids = value.split_whitespace().filter_map(|it| it.parse().ok());
            Vec::from_iter(ids.map(|id| inner_id(map, id).to_string())).join("\t")
        };
        let value = match name {
            "State" => state(value, is_reader).to_owned(),
            "Uid" => ids("uid_map"),
            "Gid" => ids("gid_map"),
            "Groups" => Vec::from_iter(groups.iter().map(u32::to_string)).join(" ") + " ",
            "VmHWM" | "VmRSS" | "RssAnon" => format!("{:>8} kB", RESIDENT >> 10),
            "RssFile" | "RssShmem" | "VmPTE" | "VmSwap" => format!("{:>8} kB", 0),
            "SigQ" => "0/65536".to_owned(),
            "Cpus_allowed" | "Mems_allowed" => "1".to_owned(),
            "Cpus_allowed_list" | "Mems_allowed_list" | "TracerPid" => "0".to_owned(),
            _ if name.ends_with("ctxt_switches") => "0".to_owned(),
            _ => value.to_owned(),
        };
        let _ = writeln!(text, "{name}:\t{value}");
    }
    text
}

#[test]
fn stat_keeps_a_name_with_parentheses_and_the_parent() {
    let real = format!("7 (a) b) t 1 7 7 0 -1 4194560 {}", "999 ".repeat(43));
    let text = revise_stat(&real, false, [5, 6, 8, 9]).unwrap();
    assert!(
        text.starts_with("7 (a) b) S 1 7 7 0 -1 4194560 0 0 0 0 5 0 0 0 20 0 999 999 6 999 8 9 "),
        "{text}"
    );
}
