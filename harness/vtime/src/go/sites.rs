//! Finds the functions of a Go program that get a [point](crate::Points), and the bytes that make them one.
//!
//! Nearly every function begins by comparing its stack pointer with a limit. We replace a part of that by a call of a
//! stub, which makes a system call that Linux does not have, and then does what we have replaced.
//!
//! Every program gets such a call in the runtime's `select`, which only counts. A goroutine that spins in a `select`
//! draws random numbers, so the scheduler could not preempt it exactly in another way.

use std::collections::BTreeMap;
use std::sync::Arc;

use harness_env::Lock;
use object::LittleEndian;
use object::elf::{FileHeader64, PF_X, PT_LOAD};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader};

use super::functions::{self, Function};
use super::{Version, version};
use crate::kernel::{Executed, PointEntry, point_stub};

const COUNTING: &str = "runtime.selectgo";
const PAGE_SIZE: u64 = 4096;
const CALL: u8 = 0xe8;
const CALL_SIZE: u64 = 5;
const NOP: u8 = 0x90;
/// The first instruction up to Go 1.16: `mov %fs:OFFSET, %rcx`, and `mov $OFFSET, %rcx` in a position-independent
/// program. The offset of four bytes follows.
const LOADS: [&[u8]; 2] = [b"\x64\x48\x8b\x0c\x25", b"\x48\xc7\xc1"];
/// C code can come before the first function of Go, which is aligned.
const FOREIGN_CODE_MAX: u64 = 1 << 16;
const ALIGNMENT: usize = 16;
/// The number of functions by which we recognize where the first one is.
const SAMPLES: usize = 200;

type Found = BTreeMap<(Version, Vec<String>), Option<Arc<Sites>>>;

/// The results of [`Sites::find`].
static FOUND: Lock<Found> = Lock::new(BTreeMap::new());

/// The points of a program. Addresses are relative to its entry point.
pub(crate) struct Sites {
    /// The address of the stub. Its first byte says whether points make their call.
    pub stub: u64,
    /// The bytes to write, the stub first.
    pub patches: Vec<(u64, Vec<u8>)>,
    /// The name of each function, by the address to which its call of the stub returns.
    pub names: BTreeMap<u64, String>,
    /// The same address for the function that only counts.
    pub counting: Option<u64>,
}

impl Sites {
    /// Returns `None` if the functions of a running program cannot be found.
    pub fn find(program: &Executed, patterns: &[String]) -> Option<Arc<Sites>> {
        let key = (version(program.file())?, patterns.to_vec());
        let read = || search(program.map().ok()?.bytes(), patterns).map(Arc::new);
        FOUND.lock().entry(key).or_insert_with(read).clone()
    }
}

/// Returns the address and the name of each function of a Go program, in order.
pub(crate) fn located(file: &[u8]) -> Option<Vec<(u64, &str)>> {
    let (address, _, functions) = locate(file)?;
    Some(functions.iter().map(|it| (address.wrapping_add(it.offset), it.name)).collect())
}

/// Returns the address of the first function, the code from there on, and all functions.
fn locate(file: &[u8]) -> Option<(u64, &[u8], Vec<Function<'_>>)> {
    let endian = LittleEndian;
    let sections = FileHeader64::<LittleEndian>::parse(file).ok()?.sections(endian, file).ok()?;
    let (_, section) = sections.section_by_name(endian, b".text")?;
    let table = sections
        .section_by_name(endian, b".gopclntab")
        .and_then(|(_, it)| it.data(endian, file).ok());
    let (text, functions) =
        (section.data(endian, file).ok()?, functions::read(table.unwrap_or(file))?);
    let code = |start: u64, it: &Function| text.get(start.checked_add(it.offset)? as usize..);
    let sample: Vec<_> = functions.iter().step_by(functions.len().div_ceil(SAMPLES)).collect();
    let matches = |start: &u64| sample.iter().filter_map(|it| prologue(code(*start, it)?)).count();
    let start =
        (0..FOREIGN_CODE_MAX).step_by(ALIGNMENT).find(|it| matches(it) >= sample.len() / 2)?;
    Some((section.sh_addr(endian).wrapping_add(start), text.get(start as usize..)?, functions))
}

fn search(file: &[u8], patterns: &[String]) -> Option<Sites> {
    let endian = LittleEndian;
    let header = FileHeader64::<LittleEndian>::parse(file).ok()?;
    let (first, text, functions) = locate(file)?;
    let first = first.wrapping_sub(header.e_entry(endian));

    // The stub lies in the rest of the last page of the code, or else replaces a function for debuggers.
    let mut stub = point_stub()?.to_vec();
    let mut segments = header.program_headers(endian, file).ok()?.iter();
    let segment =
        segments.find(|it| it.p_type(endian) == PT_LOAD && it.p_flags(endian).contains(PF_X))?;
    let end = segment.p_vaddr(endian).checked_add(segment.p_memsz(endian))?;
    let address = match end.checked_next_multiple_of(PAGE_SIZE)? - end >= stub.len() as u64 {
        true => end.wrapping_sub(header.e_entry(endian)),
        false => {
            let unused = functions.iter().find(|it| it.name.starts_with("runtime.debugCallV"))?;
            first.wrapping_add(unused.offset)
        }
    };

    let (mut patches, mut names, mut load) = (Vec::new(), BTreeMap::new(), None);
    let mut counting = None;
    for function in &functions {
        // The runtime calls its own functions where a thread cannot wait.
        let is_runtime = ["runtime", "internal/"].iter().any(|it| function.name.starts_with(it));
        let is_point =
            !is_runtime && patterns.iter().any(|it| functions::is_selected(it, function.name));
        if !is_point && function.name != COUNTING {
            continue;
        }
        let Some(code) = text.get(function.offset as usize..) else { continue };
        let Some((skipped, entry, length)) = prologue(code) else { continue };
        if entry == PointEntry::Load && *load.get_or_insert(&code[..length]) != &code[..length] {
            continue;
        }
        let site = first.wrapping_add(function.offset).wrapping_add(skipped);
        let next = site.wrapping_add(CALL_SIZE);
        let distance = address.wrapping_add(entry.offset()).wrapping_sub(next) as u32;
        let mut call = [&[CALL][..], &distance.to_le_bytes()].concat();
        call.resize(length, NOP);
        patches.push((site, call));
        match is_point {
            true => drop(names.insert(next, function.name.to_owned())),
            false => counting = Some(next),
        }
    }
    let load = load.unwrap_or_default();
    stub[PointEntry::LOAD_SLOT..][..load.len()].copy_from_slice(load);
    patches.insert(0, (address, stub));
    Some(Sites { stub: address, patches, names, counting })
}

/// Returns where the call goes in a function, the entry of the stub for it, and how many bytes it replaces.
fn prologue(code: &[u8]) -> Option<(u64, PointEntry, usize)> {
    if let Some(load) = LOADS.iter().find(|load| code.starts_with(load)) {
        let offset = code.get(load.len()..load.len() + 4)?;
        // The offset is small and negative.
        return (offset[1..] == [0xff; 3]).then_some((0, PointEntry::Load, load.len() + 4));
    }
    // A large frame begins with `lea -SIZE(%rsp), %r12`. Then follow `cmp 16(%r14), REGISTER` and `jbe`.
    let skipped = match code {
        [0x4c, 0x8d, 0x64, 0x24, ..] => 5,
        [0x4c, 0x8d, 0xa4, 0x24, ..] => 8,
        _ => 0,
    };
    let entry = match (skipped, code.get(skipped..)?) {
        (0, [0x49, 0x3b, 0x66, 0x10, 0x76, ..]) => PointEntry::SmallNear,
        (0, [0x49, 0x3b, 0x66, 0x10, 0x0f, 0x86, ..]) => PointEntry::SmallFar,
        (1.., [0x4d, 0x3b, 0x66, 0x10, 0x76, ..]) => PointEntry::LargeNear,
        (1.., [0x4d, 0x3b, 0x66, 0x10, 0x0f, 0x86, ..]) => PointEntry::LargeFar,
        _ => return None,
    };
    Some((skipped as u64, entry, CALL_SIZE as usize))
}
