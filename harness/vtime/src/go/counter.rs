//! Finds where a Go program reads the processor's counter, with which Go up to 1.21 seeds `select` and maps.
//!
//! `runtime.cputicks` ends with the same bytes from Go 1.8 on. We replace their first two instructions, in memory
//! only, by a load of a word that we store. That word is `e_shoff` in the ELF header, which no running program reads.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;

use harness_env::Lock;
use object::elf::{FileHeader64, PT_LOAD};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader};
use object::{LittleEndian, ReadCache, ReadCacheOps};

use super::{Version, version};

/// `shl $32, %rdx; add %rdx, %rax; mov %rax, 8(%rsp); ret`
const END: &[u8] = b"\x48\xc1\xe2\x20\x48\x01\xd0\x48\x89\x44\x24\x08\xc3";
/// `mov DISTANCE(%rip), %rax`, and its size with the distance.
const LOAD: [u8; 3] = [0x48, 0x8b, 0x05];
const LOAD_SIZE: u64 = 7;
const WORD_OFFSET: u64 = 40;
const SECTIONS_OF_GO: [&[u8]; 3] = [b".gopclntab", b".go.buildinfo", b".note.go.buildid"];
const CHUNK_SIZE: u64 = 1 << 20;

/// The results of [`Counter::find`].
static FOUND: Lock<BTreeMap<Version, Option<Counter>>> = Lock::new(BTreeMap::new());

/// The addresses of the code and of the word, relative to the entry point.
#[derive(Clone, Copy)]
pub(crate) struct Counter {
    pub code: u64,
    pub word: u64,
}

impl Counter {
    /// Returns `None` for a program that is not written in Go.
    pub fn find(program: &File) -> Option<Counter> {
        *FOUND.lock().entry(version(program)?).or_insert_with(|| search(program))
    }

    /// Returns the instruction for [`Counter::code`].
    pub fn load(self) -> Vec<u8> {
        let distance = self.word.wrapping_sub(self.code).wrapping_sub(LOAD_SIZE) as u32;
        [&LOAD[..], &distance.to_le_bytes()].concat()
    }
}

fn search(file: &File) -> Option<Counter> {
    let (data, endian) = (&ReadCache::new(Reader::new(file)), LittleEndian);
    let header = FileHeader64::<LittleEndian>::parse(data).ok()?;
    let sections = header.sections(endian, data).ok()?;
    SECTIONS_OF_GO.iter().find_map(|name| sections.section_by_name(endian, name))?;
    let mut segments = header.program_headers(endian, data).ok()?.iter();
    let first = segments.find(|it| it.p_type(endian) == PT_LOAD && it.p_offset(endian) == 0)?;
    let (_, text) = sections.section_by_name(endian, b".text")?;
    let (offset, size) = text.file_range(endian)?;
    let mut chunk = vec![0; CHUNK_SIZE as usize + END.len()];
    let position = (0..size).step_by(CHUNK_SIZE as usize).find_map(|start| {
        let length = file.read_at(&mut chunk, offset.checked_add(start)?).ok()?;
        Some(start + memchr::memmem::find(&chunk[..length], END)? as u64).filter(|it| *it < size)
    })?;
    let relative =
        |base: u64, offset| base.wrapping_add(offset).wrapping_sub(header.e_entry(endian));
    Some(Counter {
        code: relative(text.sh_addr(endian), position),
        word: relative(first.p_vaddr(endian), WORD_OFFSET),
    })
}

/// Lets `object` read only the headers of a large file.
pub(crate) struct Reader<'a> {
    file: &'a File,
    position: u64,
}

impl<'a> Reader<'a> {
    pub fn new(file: &'a File) -> Self {
        Reader { file, position: 0 }
    }
}

impl ReadCacheOps for Reader<'_> {
    fn len(&mut self) -> Result<u64, ()> {
        self.file.metadata().map(|it| it.len()).map_err(drop)
    }

    fn seek(&mut self, position: u64) -> Result<u64, ()> {
        self.position = position;
        Ok(position)
    }

    fn read(&mut self, bytes: &mut [u8]) -> Result<usize, ()> {
        let length = self.file.read_at(bytes, self.position).map_err(drop)?;
        self.position += length as u64;
        Ok(length)
    }

    fn read_exact(&mut self, bytes: &mut [u8]) -> Result<(), ()> {
        self.file.read_exact_at(bytes, self.position).map_err(drop)?;
        self.position += bytes.len() as u64;
        Ok(())
    }
}
