//! Rewrites the vDSO of a program, so that it reads a clock that we store, without a system call.
//!
//! The vDSO of a child equals ours. The stub replaces its section headers, which no loader reads, and each function
//! begins with a jump to the stub.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use object::read::elf::{ElfFile64, FileHeader};
use object::{LittleEndian, Object, ObjectSymbol};

use crate::clock::{Clock, UPTIME};
use crate::error::{Context, Error, Requirement};
use crate::kernel::{STUB_ENTRIES, STUB_ENTRY_SIZE, TICK, stub};

/// The size of the words with which the stub begins.
const WORDS_SIZE: usize = 32;
/// The instruction `jmp` with a distance of 32 bits.
const JUMP: u8 = 0xe9;
const JUMP_SIZE: u64 = 5;

/// The changes to a vDSO.
pub(crate) struct Patch {
    /// The offset of the stub.
    pub words: u64,
    /// Bytes, by their offset.
    pub pieces: Vec<(u64, Vec<u8>)>,
}

impl Patch {
    /// Prepares the changes for the running kernel.
    pub fn new() -> Result<Self, Error> {
        let stub = stub().ok_or(io::ErrorKind::Unsupported).needs(Requirement::PLATFORM)?;
        let image = own_image().needs(Requirement::VDSO)?;
        let elf = ElfFile64::<LittleEndian>::parse(&*image)
            .map_err(|error| io::Error::other(error.to_string()))
            .needs(Requirement::VDSO)?;
        let words = elf.elf_header().e_shoff(LittleEndian);
        if words as usize + stub.len() > image.len() {
            return Err(io::Error::other("it is too small")).needs(Requirement::VDSO);
        }
        let mut pieces = vec![(words, stub.to_vec())];
        for symbol in elf.dynamic_symbols() {
            let entry = STUB_ENTRIES.iter().position(|name| symbol.name() == Ok(*name));
            let Some(entry) = entry else { continue };
            let target = words + (WORDS_SIZE + entry * STUB_ENTRY_SIZE) as u64;
            let distance = target.wrapping_sub(symbol.address() + JUMP_SIZE) as u32;
            pieces.push((symbol.address(), [&[JUMP][..], &distance.to_le_bytes()].concat()));
        }
        Ok(Patch { words, pieces })
    }
}

/// Returns the first three words of the stub. If `is_traced`, each reading of the clock is a system call. With `ticks`,
/// each reading of the wall clock is a nanosecond later than the one before, and this moment has had that many ticks.
pub(crate) fn words(clock: Clock, is_traced: bool, ticks: Option<u32>) -> Vec<u8> {
    let [elapsed, wall] = [UPTIME + clock.elapsed, clock.wall].map(|time| time.as_nanos() as u64);
    let (counted, bits) = ticks.map_or((0, 0), |it| (u64::from(it) * u64::from(TICK), TICK - 1));
    let settings = u64::from(is_traced) | u64::from(bits) << 32;
    [elapsed, wall + counted, settings].into_iter().flat_map(u64::to_le_bytes).collect()
}

fn own_image() -> io::Result<Vec<u8>> {
    let maps = std::fs::read("/proc/self/maps")?;
    let maps = String::from_utf8_lossy(&maps);
    let range = maps.lines().find(|line| line.ends_with(" [vdso]")).and_then(|line| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        Some(u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?)
    });
    let range = range.ok_or(io::ErrorKind::NotFound)?;
    let mut image = vec![0; (range.end - range.start) as usize];
    File::open("/proc/self/mem")?.read_exact_at(&mut image, range.start)?;
    Ok(image)
}
