//! Redirects some functions of a program's shared libraries: the locks of the C library, which are counted so that the
//! scheduler sees a loop that only takes locks, and `std::random_device`, which would ask the processor.
//!
//! The loader sets the thread pointer after it has mapped the libraries, and before it resolves their symbols. At that
//! call we change the symbols, in memory only, to entries of the vDSO's stub.

use std::collections::BTreeMap;
use std::fs::File;

use harness_env::Lock;
use object::elf::{FileHeader64, SHT_DYNSYM, Sym64};
use object::read::elf::{FileHeader, SectionHeader, Sym};
use object::{LittleEndian, ReadCache, StringTable};

use crate::go::{Reader, Version, version};
use crate::kernel::{LIBRARY_ENTRIES, LIBRARY_ENTRY_SIZE};

/// The functions in the order of their entries.
const FUNCTIONS: [&str; 4] = [
    "pthread_mutex_lock",
    "pthread_mutex_trylock",
    "pthread_rwlock_rdlock",
    "_ZNSt13random_device9_M_getvalEv",
];
/// The beginnings of the names of the libraries. In each list, the first one that has such a function counts.
const LIBRARIES: [&[&str]; 2] = [&["libpthread", "libc.so", "libc-", "ld-musl"], &["libstdc++.so"]];
/// The size of an `Elf64_Sym`, and the place of its value.
const SYMBOL_SIZE: u64 = 24;
const VALUE_PLACE: u64 = 8;

/// The number of a function's entry, and the addresses of its symbol's value and of its code in the library.
type Symbol = (u64, u64, u64);

/// The symbols of each library that was read.
static FOUND: Lock<BTreeMap<Version, Vec<Symbol>>> = Lock::new(BTreeMap::new());

/// Returns the words that have to change, by their addresses. `maps` is the process's file of that name.
pub(crate) fn redirect(pid: i32, maps: &str, stub: u64) -> Vec<(u64, u64)> {
    let library = |name: &str| {
        let line =
            maps.lines().find(|it| it.rsplit('/').next().is_some_and(|it| it.starts_with(name)))?;
        let base = u64::from_str_radix(line.split('-').next()?, 16).ok()?;
        let path = format!("/proc/{pid}/root{}", &line[line.find('/')?..]);
        let file = File::open(path).ok()?;
        let symbols = FOUND
            .lock()
            .entry(version(&file)?)
            .or_insert_with(|| search(&file).unwrap_or_default())
            .clone();
        (!symbols.is_empty()).then_some((base, symbols))
    };
    let mut words = Vec::new();
    for (base, symbols) in
        LIBRARIES.iter().filter_map(|names| names.iter().find_map(|it| library(it)))
    {
        for (number, value, code) in symbols {
            let entry = stub + LIBRARY_ENTRIES + number * LIBRARY_ENTRY_SIZE;
            words.push((entry, base.wrapping_add(code)));
            words.push((base.wrapping_add(value), (entry + 8).wrapping_sub(base)));
        }
    }
    words
}

/// Every start of a program calls this, because each container's overlay is another device. So it reads only two sections.
fn search(file: &File) -> Option<Vec<Symbol>> {
    let (data, endian) = (&ReadCache::new(Reader::new(file)), LittleEndian);
    let sections = FileHeader64::<LittleEndian>::parse(data).ok()?.sections(endian, data).ok()?;
    let section = sections.iter().find(|it| it.sh_type(endian) == SHT_DYNSYM)?;
    let symbols: &[Sym64<LittleEndian>] = section.data_as_array(endian, data).ok()?;
    let names = sections.section(section.link(endian)).ok()?.data(endian, data).ok()?;
    let describe = |(index, symbol): (u64, &Sym64<LittleEndian>)| {
        let found = names.get(symbol.st_name(endian) as usize..)?;
        let is_named =
            |name: &&str| found.get(name.len()) == Some(&0) && found.starts_with(name.as_bytes());
        let number = FUNCTIONS.iter().position(is_named)?;
        let value = section.sh_addr(endian).checked_add(index * SYMBOL_SIZE + VALUE_PLACE)?;
        symbol
            .is_definition(endian, StringTable::<&[u8]>::new(names))
            .then(|| (number as u64, value, symbol.st_value(endian)))
    };
    Some((0..).zip(symbols).filter_map(describe).collect())
}
