//! Finds the function through which every panic of a Rust program passes, after its hook.

use std::fs::File;

use memchr::{memmem, memrchr};
use object::LittleEndian;
use object::elf::{FileHeader64, SHT_SYMTAB, STT_FUNC};
use object::read::elf::{FileHeader, SectionHeader, Sym};

use crate::kernel::Mapping;

/// The standard library keeps this function for debuggers. Rust 1.88 and later mangle its name.
const NAME: &[u8] = b"rust_panic\0";
const MANGLED_PREFIX: &[u8] = b"___rustc10";

/// Returns its address in a running program, relative to the entry point.
pub(crate) fn find_panic(program: &File) -> Option<u64> {
    search(Mapping::of_program(program).ok()?.bytes())
}

fn search(file: &[u8]) -> Option<u64> {
    let endian = LittleEndian;
    let header = FileHeader64::<LittleEndian>::parse(file).ok()?;
    let sections = header.sections(endian, file).ok()?;
    let symbols = sections.symbols(endian, file, SHT_SYMTAB).ok()?;
    let names = sections.section(symbols.string_section()).ok()?.data(endian, file).ok()?;
    // A debug build has megabytes of names, and those of the standard library are near the end.
    let start = memmem::rfind_iter(names, NAME).find_map(|at| {
        let start = memrchr(0, &names[..at]).map_or(0, |end| end + 1);
        (start == at || names[..at].ends_with(MANGLED_PREFIX)).then_some(start)
    })?;
    let symbol = symbols.iter().rfind(|symbol| symbol.st_name(endian) as usize == start)?;
    (symbol.st_type() == STT_FUNC)
        .then(|| symbol.st_value(endian).wrapping_sub(header.e_entry(endian)))
}

#[test]
fn this_program_has_the_function_and_a_part_of_it_has_none() {
    let file = std::fs::read(std::env::current_exe().unwrap()).unwrap();
    assert!(search(&file).is_some());
    for length in [0, 64, 4096, file.len() - 1] {
        assert_eq!(search(&file[..length]), None);
    }
}
