//! Writes the logs, files and packets of a run to `ANATOMY_ARTIFACTS`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use harness_sim::Captured;
use harness_sim::posix::unsimulated;
use pcap_file::DataLink;
use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionBlock;
use pcap_file::pcapng::blocks::name_resolution::{Ipv4Record, NameResolutionBlock, Record};
use pcap_file::pcapng::blocks::opt_common::CommonOption;

use crate::hosts::machines::machines;
use crate::hosts::units::units;
use crate::model::naming::TEST_HOST;
use crate::state::timeline::{Length, timeline};
use crate::state::{secrets, world};

const VARIABLE: &str = "ANATOMY_ARTIFACTS";
const NAME_MAX: usize = 150;

/// Returns the directory that the user has asked for.
pub(super) fn requested_directory() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Returns a line for the report. `replay` is the run's command, which has the name of the test.
pub(super) fn write(parent: &Path, replay: &str) -> String {
    let timeline = secrets().borrow().mask(&timeline().render(Length::Complete));
    let write = || -> Result<PathBuf, Box<dyn Error>> {
        let directory = create_new_directory(parent, replay)?;
        fs::write(directory.join("timeline.txt"), format!("{timeline}\nreplay with: {replay}\n"))?;
        write_logs(&directory.join("logs"))?;
        write_packets(&directory.join("packets.pcapng"))?;
        #[cfg(feature = "programs")]
        crate::servers::programs::drives::programs().export_drives(&directory.join("files"))?;
        Ok(std::path::absolute(directory)?)
    };
    match unsimulated(write) {
        Ok(directory) => format!("artifacts: {}", directory.display()),
        Err(error) => format!("cannot write the artifacts to {}: {error}", parent.display()),
    }
}

fn write_logs(directory: &Path) -> io::Result<()> {
    let mut logs = BTreeMap::<String, String>::new();
    for event in world().events() {
        let host = if event.machine.is_empty() { TEST_HOST } else { &event.machine };
        *logs.entry(host.to_owned()).or_default() += &format!("{event}\n");
    }
    fs::create_dir(directory)?;
    for (host, log) in logs {
        fs::write(directory.join(format!("{host}.log")), log)?;
    }
    Ok(())
}

fn write_packets(path: &Path) -> Result<(), Box<dyn Error>> {
    let mut writer = PcapNgWriter::new(BufWriter::new(File::create(path)?))?;
    writer.write_pcapng_block(InterfaceDescriptionBlock::new(DataLink::RAW, 0))?;
    let records = names_of_addresses().into_iter().filter_map(|(ip, name)| match ip {
        IpAddr::V4(ip_addr) => Some(Record::Ipv4(Ipv4Record { ip_addr, names: vec![name.into()] })),
        IpAddr::V6(_) => None,
    });
    writer.write_pcapng_block(NameResolutionBlock {
        records: records.collect(),
        options: Vec::new(),
    })?;
    for Captured { at: timestamp, bytes, remark } in world().take_packets() {
        writer.write_pcapng_block(EnhancedPacketBlock {
            interface_id: 0,
            timestamp,
            original_len: bytes.len() as u32,
            data: bytes.into(),
            options: Vec::from_iter(
                remark.map(|text| EnhancedPacketOption::Common(CommonOption::Comment(text.into()))),
            ),
        })?;
    }
    Ok(writer.into_inner().flush()?)
}

fn names_of_addresses() -> BTreeMap<IpAddr, String> {
    let mut names = BTreeMap::new();
    for pod in units().history().values().filter_map(|unit| unit.pod.as_ref()) {
        names.insert(pod.ip, pod.name.clone());
    }
    names.extend(machines().names().iter().map(|host| (world().ip(host), host.clone())));
    names
}

/// Each run gets a new directory, so that nothing is overwritten. It is private, because the packets have passwords.
fn create_new_directory(parent: &Path, replay: &str) -> io::Result<PathBuf> {
    let test =
        replay.split_once("--exact ").and_then(|(_, rest)| rest.split(' ').next()).unwrap_or("run");
    let parts = test.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let mut name = Vec::from_iter(parts.filter(|part| !part.is_empty())).join("-");
    name.truncate(NAME_MAX);
    fs::create_dir_all(parent)?;
    let mut number = 0;
    loop {
        number += 1;
        let path = parent.join(format!("{name}.{number}"));
        match DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            result => return result.map(|()| path),
        }
    }
}
