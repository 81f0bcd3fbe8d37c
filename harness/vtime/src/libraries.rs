//! Redirects some functions of a program's shared libraries: the locks of the C library, which are counted so that the
//! scheduler sees a loop that only takes locks, and `std::random_device`, which would ask the processor.
//!
//! The loader sets the thread pointer after it has mapped the libraries, and before it resolves their symbols. At that
//! call we change the symbols, in memory only, to entries of the vDSO's stub.

use std::collections::BTreeMap;
use std::fs::{self, File};

use harness_env::Lock;
use object::read::elf::{ElfFile64, SectionHeader};
use object::{LittleEndian, Object, ObjectSymbol};

use crate::go::{Version, version};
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
        let version = version(&File::open(&path).ok()?)?;
        let symbols = FOUND
            .lock()
            .entry(version)
            .or_insert_with(|| search(&path).unwrap_or_default())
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

fn search(path: &str) -> Option<Vec<Symbol>> {
    let bytes = fs::read(path).ok()?;
    let elf = ElfFile64::<LittleEndian>::parse(&*bytes).ok()?;
    let section = elf.elf_section_table().section(elf.elf_dynamic_symbol_table().section()).ok()?;
    let describe = |symbol: object::read::elf::ElfSymbol64<'_, '_, LittleEndian>| {
        let number = FUNCTIONS.iter().position(|name| symbol.name() == Ok(*name))?;
        let place = symbol.index().0 as u64 * SYMBOL_SIZE + VALUE_PLACE;
        let value = section.sh_addr(LittleEndian).checked_add(place)?;
        symbol.is_definition().then(|| (number as u64, value, symbol.address()))
    };
    Some(elf.dynamic_symbols().filter_map(describe).collect())
}
