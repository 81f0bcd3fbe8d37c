//! Finds the functions through which every panic of a Rust program passes.

use std::collections::BTreeMap;

use harness_env::Lock;
use memchr::{memchr, memmem, memrchr};
use object::LittleEndian;
use object::elf::{FileHeader64, SHT_SYMTAB, STT_FUNC};
use object::read::elf::{FileHeader, SectionHeader, Sym};

use crate::inputs::Stamp;
use crate::kernel::Executed;

/// The standard library keeps this function for debuggers. Rust 1.88 and later mangle its name.
const NAME: &[u8] = b"rust_panic\0";
const MANGLED_PREFIX: &[u8] = b"___rustc10";
/// Parts of the mangled name of the function that calls the hook, in newer and in older releases.
const HOOK_CALLERS: [&[u8]; 2] =
    [b"3std9panicking15panic_with_hook", b"3std9panicking20rust_panic_with_hook"];
/// The class of Rust's exceptions, as the operand of a `movabs`, in newer and in older releases.
const CLASSES: [&[u8]; 2] = [b"MOZ\0RUST", b"TSUR\0ZOM"];
/// Sections that stripping keeps, each with a text that only Rust puts there.
const MARKS: [(&[u8], &[u8]); 2] =
    [(b".comment", b"rustc version"), (b".rodata", b"RUST_BACKTRACE")];

/// How the panics of a Rust program show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Panics {
    /// They pass these addresses, which are relative to the entry point.
    At { before_hook: Option<u64>, after_hook: u64 },
    /// The program has no symbols. If its panics unwind, they pass this address after the hook.
    Hidden { unwinding: Option<u64> },
}

/// Returns `None` for a program that is not written in Rust.
pub(crate) fn find_panics(program: &Executed) -> Option<Panics> {
    // A search of a debug build takes longer than its start, and every restart would repeat it.
    static FOUND: Lock<BTreeMap<Stamp, Option<Panics>>> = Lock::new(BTreeMap::new());
    let stamp = Stamp::of_file(&program.file().metadata().ok()?);
    *FOUND.lock().entry(stamp).or_insert_with(|| {
        let mapping = program.map().ok()?;
        let file = mapping.bytes();
        search(file)
            .or_else(|| has_mark(file)?.then(|| Panics::Hidden { unwinding: find_unwinding(file) }))
    })
}

/// Finds the instruction that gives a new exception its class. The only other one with that operand compares it.
fn find_unwinding(file: &[u8]) -> Option<u64> {
    let endian = LittleEndian;
    let header = FileHeader64::<LittleEndian>::parse(file).ok()?;
    let (_, section) = header.sections(endian, file).ok()?.section_by_name(endian, b".text")?;
    let code = section.data(endian, file).ok()?;
    // `movabs REGISTER, CLASS`, and then `mov [ADDRESS], REGISTER`.
    let stores = |start: &usize| {
        matches!(
            code[*start..],
            [0x48 | 0x49, 0xb8..=0xbf, _, _, _, _, _, _, _, _, 0x48..=0x4d, 0x89, ..]
        )
    };
    let operands = CLASSES.into_iter().flat_map(|class| memmem::rfind_iter(code, class));
    let start = operands.filter_map(|at| at.checked_sub(2)).find(stores)?;
    Some((section.sh_addr(endian) + start as u64).wrapping_sub(header.e_entry(endian)))
}

fn search(file: &[u8]) -> Option<Panics> {
    let endian = LittleEndian;
    let header = FileHeader64::<LittleEndian>::parse(file).ok()?;
    let sections = header.sections(endian, file).ok()?;
    let symbols = sections.symbols(endian, file, SHT_SYMTAB).ok()?;
    let names = sections.section(symbols.string_section()).ok()?.data(endian, file).ok()?;
    let start_of = |at: usize| memrchr(0, &names[..at]).map_or(0, |end| end + 1);
    let function = |start: usize| {
        let symbol = symbols.iter().rfind(|symbol| symbol.st_name(endian) as usize == start)?;
        (symbol.st_type() == STT_FUNC)
            .then(|| symbol.st_value(endian).wrapping_sub(header.e_entry(endian)))
    };
    // A debug build has up to 100 MB of names, and only a forward search uses SIMD.
    let after_hook = memmem::find_iter(names, NAME)
        .find(|&at| start_of(at) == at || names[..at].ends_with(MANGLED_PREFIX))?;
    let before_hook = HOOK_CALLERS.into_iter().find_map(|part| {
        memmem::find_iter(names, part).find(|at| {
            // A closure inside of the function has a longer name, with more than a hash at its end.
            let rest = &names[at + part.len()..];
            memchr(0, rest) == Some(0) || rest.starts_with(b"17h") || rest.starts_with(b".")
        })
    });
    Some(Panics::At {
        before_hook: before_hook.map(start_of).and_then(function),
        after_hook: function(start_of(after_hook))?,
    })
}

fn has_mark(file: &[u8]) -> Option<bool> {
    let endian = LittleEndian;
    let sections = FileHeader64::<LittleEndian>::parse(file).ok()?.sections(endian, file).ok()?;
    let find = |name, mark| {
        memmem::find(sections.section_by_name(endian, name)?.1.data(endian, file).ok()?, mark)
    };
    Some(MARKS.into_iter().any(|(name, mark)| find(name, mark).is_some()))
}

#[test]
fn this_program_has_the_functions_and_a_part_of_it_has_none() {
    let file = std::fs::read(std::env::current_exe().unwrap()).unwrap();
    std::assert_matches!(search(&file), Some(Panics::At { before_hook: Some(_), .. }));
    assert_eq!(has_mark(&file), Some(true));
    assert!(find_unwinding(&file).is_some());
    for length in [0, 64, 4096, file.len() - 1] {
        assert_eq!(search(&file[..length]), None);
    }
}
