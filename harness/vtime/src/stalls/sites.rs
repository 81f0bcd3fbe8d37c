//! Finds the instructions of an executable or a library that are points: the atomic ones, and the calls of lock functions.
//!
//! A breakpoint at the call, and not in the lock function, tells its callers apart, and costs nothing in the others.

use std::cell::{LazyCell, OnceCell};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::File;
use std::hash::Hash;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};
use memchr::memmem;
use object::read::elf::ElfFile64;
use object::{
    Object, ObjectSection, ObjectSymbol, ObjectSymbolTable, RelocationTarget, SymbolKind,
};

use super::names::{self, Language};
use super::{ATOMIC, Author};

/// The locks of these are not those of the program that they run.
const INTERPRETERS: [&str; 10] =
    ["python", "node", "java", "ruby", "php", "php-fpm", "perl", "dotnet", "beam.smp", "bun"];
/// The beginnings of the names of the libraries that implement locks. Their callers have the points.
const RUNTIMES: [&str; 11] = [
    "ld-",
    "libc.",
    "libc-",
    "libc++",
    "libdl.",
    "libgcc_s.",
    "libm.",
    "libpthread",
    "librt.",
    "libstdc++.",
    "libstd-",
];
const AUTHORS: [Author; 3] = [Author::Own, Author::Library, Author::Runtime];
const PLT_SECTIONS: [&str; 3] = [".plt", ".plt.sec", ".plt.got"];
/// The size of `endbr64`, with which an entry of the PLT can begin.
const ENDBR_SIZE: u64 = 4;

/// Returns what [`Binary::scan`] does, possibly from a cache.
pub type Scanner = fn(Binary) -> io::Result<Vec<u8>>;

/// The executable or a shared library of a process that is stopped.
pub struct Binary {
    /// Its path in the container.
    pub path: PathBuf,
    file: File,
}

/// An instruction that is a point.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Site {
    pub point: String,
    pub author: Author,
    /// Its first byte.
    pub byte: u8,
    pub operand: Operand,
}

/// Where the address of a site's lock or atomic is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Operand {
    /// It is an argument of the call.
    Argument,
    /// At this distance from the general register with this number, or else from the start of the file.
    Memory(Option<usize>, u64),
}

impl Binary {
    /// Returns `None` for an interpreter.
    pub(crate) fn of(pid: i32) -> Option<Self> {
        let path = std::fs::read_link(format!("/proc/{pid}/exe")).ok()?;
        let name = path.file_name()?.to_string_lossy();
        let name = name.split(|letter: char| letter.is_ascii_digit()).next()?;
        (!INTERPRETERS.contains(&name)).then_some(())?;
        Some(Binary { file: File::open(format!("/proc/{pid}/exe")).ok()?, path })
    }

    pub(crate) fn library(pid: i32, path: &Path) -> io::Result<Self> {
        let file = File::open(format!("/proc/{pid}/root{}", path.display()))?;
        Ok(Binary { file, path: path.to_owned() })
    }

    /// Returns a value that changes with the file.
    ///
    /// # Errors
    /// As `fstat(2)`.
    pub fn stamp(&self) -> io::Result<impl Hash + use<>> {
        // An overlay gives a file another device.
        self.file.metadata().map(|it| (it.len(), it.ctime(), it.ctime_nsec()))
    }

    /// Returns the table of its sites.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn scan(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        (&self.file).read_to_end(&mut bytes)?;
        Ok(scan(&bytes).unwrap_or_default().into_bytes())
    }
}

/// Returns the address and the path of each shared library in a process's file `maps` that can have points.
pub(crate) fn libraries(maps: &str) -> impl Iterator<Item = (u64, &Path)> {
    let mappings = maps.lines().filter_map(|line| {
        let [range, permissions, offset] = Vec::from_iter(line.split(' ').take(3))[..] else {
            return None;
        };
        let start = u64::from_str_radix(range.split_once('-')?.0, 16).ok()?;
        let offset = u64::from_str_radix(offset, 16).ok()?;
        Some((start, permissions.contains('x'), offset, Path::new(&line[line.find('/')?..])))
    });
    let mappings = Vec::from_iter(mappings);
    // The loader's cache has such a name too.
    let with_code = Vec::from_iter(mappings.iter().filter(|it| it.1).map(|it| it.3));
    mappings.into_iter().filter_map(move |(start, _, offset, path)| {
        let name = path.file_name()?.to_str()?;
        let is_library = name.contains(".so") && !RUNTIMES.iter().any(|it| name.starts_with(it));
        (offset == 0 && is_library && with_code.contains(&path)).then_some((start, path))
    })
}

impl Site {
    /// Reads the sites that `wants` selects from a table, each with its distance from the entry point.
    pub fn read_all(table: &[u8], wants: impl Fn(&str) -> bool) -> Vec<(u64, Site)> {
        let read = |line: &str| {
            let (point, numbers) = line.split_once('\t').filter(|(point, _)| wants(point))?;
            let numbers =
                Vec::from_iter(numbers.split(' ').flat_map(|it| u64::from_str_radix(it, 16)));
            let (&[offset, byte, author], operand) = numbers.split_first_chunk()?;
            let operand = match *operand {
                [distance] => Operand::Memory(None, distance),
                [distance, register] => Operand::Memory(Some(register as usize), distance),
                _ => Operand::Argument,
            };
            let author = *AUTHORS.get(author as usize)?;
            Some((offset, Site { point: point.to_owned(), author, byte: byte as u8, operand }))
        };
        String::from_utf8_lossy(table).lines().filter_map(read).collect()
    }

    fn write(&self, offset: u64, table: &mut String) {
        let operand = match self.operand {
            Operand::Argument => String::new(),
            Operand::Memory(None, distance) => format!(" {distance:x}"),
            Operand::Memory(Some(register), distance) => format!(" {distance:x} {register:x}"),
        };
        let Site { point, byte, .. } = self;
        _ = writeln!(table, "{point}\t{offset:x} {byte:x} {:x}{operand}", self.author as u8);
    }
}

/// A large program in C++ has so many functions that decoding all their symbols would take minutes.
struct Function<'a> {
    symbol: &'a str,
    /// Without one, each site is named by its address.
    name: OnceCell<Option<String>>,
    size: u64,
}

type Functions<'a> = BTreeMap<u64, Function<'a>>;

impl<'a> Function<'a> {
    fn of(symbol: &impl ObjectSymbol<'a>) -> Self {
        Function {
            symbol: symbol.name().unwrap_or_default(),
            name: OnceCell::new(),
            size: symbol.size(),
        }
    }

    fn named(name: Option<String>, size: u64) -> Self {
        Function { symbol: "", name: name.into(), size }
    }

    fn name(&self) -> Option<&str> {
        self.name.get_or_init(|| Some(names::plain(self.symbol))).as_deref()
    }

    /// Decodes only a symbol that has one of these words.
    fn name_with(&self, words: &[memmem::Finder<'_>]) -> Option<&str> {
        let has = |word: &memmem::Finder<'_>| word.find(self.symbol.as_bytes()).is_some();
        (self.name.get().is_some() || words.iter().any(has)).then(|| self.name())?
    }
}

fn scan(file: &[u8]) -> Option<String> {
    let elf = ElfFile64::<object::LittleEndian>::parse(file).ok()?;
    let text = elf.section_by_name(".text")?;
    let (language, mut functions) = functions(&elf, file);
    let is_stripped = functions.is_empty();
    if is_stripped {
        functions = exported(&elf, text.address()..text.address() + text.size());
    }
    let targets = targets(&elf, &functions);
    let mut table = String::new();
    for (&address, function) in &functions {
        let author = LazyCell::new(|| {
            let author =
                function.name().map_or(Some(Author::Library), |name| language.author(name));
            author.map(|it| if is_stripped { it.max(Author::Library) } else { it })
        });
        let Ok(Some(code)) = text.data_range(address, function.size) else { continue };
        // An unoptimised build loads a function's address some instructions before it calls it.
        let mut loaded = None;
        for instruction in Decoder::with_ip(64, code, address, DecoderOptions::NONE) {
            let target = target(&instruction).and_then(|it| targets.get(&it)).copied();
            let found = match instruction.mnemonic() {
                Mnemonic::Call if instruction.op0_kind() == OpKind::Register => {
                    let callee =
                        loaded.filter(|(register, _)| *register == instruction.op0_register());
                    callee.map(|(_, word)| (word, Operand::Argument))
                }
                Mnemonic::Call | Mnemonic::Jmp => target.map(|word| (word, Operand::Argument)),
                Mnemonic::Mov | Mnemonic::Lea if instruction.op0_kind() == OpKind::Register => {
                    let register = instruction.op0_register();
                    loaded = target
                        .map(|word| (register, word))
                        .or(loaded.filter(|it| it.0 != register));
                    None
                }
                _ => atomic(&instruction),
            };
            if let Some((word, operand)) = found
                && let Some(author) = *author
                // A lock function would otherwise be a point again for each of its layers.
                && !(operand == Operand::Argument && author == Author::Runtime)
            {
                let function = function
                    .name()
                    .map_or_else(|| format!("{:#x}", instruction.ip()), str::to_owned);
                let byte = code[(instruction.ip() - address) as usize];
                let site = Site { point: format!("{word} in {function}"), author, byte, operand };
                site.write(instruction.ip().wrapping_sub(elf.entry()), &mut table);
            }
        }
    }
    Some(table)
}

/// Returns the functions by their addresses.
fn functions<'a>(
    elf: &ElfFile64<'a, object::LittleEndian>,
    file: &[u8],
) -> (Language, Functions<'a>) {
    if let Some(all) = crate::go::located(file) {
        let information = elf.section_by_name(".go.buildinfo").and_then(|it| it.data().ok());
        let module = information
            .and_then(|it| it[memmem::find(it, b"\nmod\t")?..].split(|byte| *byte == b'\t').nth(1));
        let functions = all.array_windows().map(|[(address, name), (next, _)]| {
            (*address, Function::named(Some(names::plain_go(name)), next.saturating_sub(*address)))
        });
        let module = String::from_utf8_lossy(module.unwrap_or_default());
        return (Language::Go(module.into_owned()), functions.collect());
    }
    let symbols = elf.symbols().filter(|it| it.kind() == SymbolKind::Text && it.size() > 0);
    let functions = BTreeMap::from_iter(symbols.map(|it| (it.address(), Function::of(&it))));
    let main = [memmem::Finder::new("4main")];
    let crates = functions.values().filter_map(|it| it.name_with(&main)?.strip_suffix("::main"));
    let own = crates.into_iter().find(|name| !name.contains(':'));
    (own.map_or(Language::C, |name| Language::Rust(name.to_owned())), functions)
}

/// Returns the functions that a file without symbols exports, and the rest of its `code` as functions without names.
fn exported<'a>(elf: &ElfFile64<'a, object::LittleEndian>, code: Range<u64>) -> Functions<'a> {
    let symbols = elf
        .dynamic_symbols()
        .filter(|it| it.kind() == SymbolKind::Text && code.contains(&it.address()));
    let mut functions = BTreeMap::from_iter(symbols.map(|it| (it.address(), Function::of(&it))));
    let starts = Vec::from_iter(functions.keys().copied().chain([code.end]));
    let ends = Vec::from_iter(functions.iter().map(|(start, it)| start.saturating_add(it.size)));
    for (end, next) in
        [code.start].into_iter().chain(ends).zip(starts).filter(|(end, next)| end < next)
    {
        functions.insert(end, Function::named(None, next - end));
    }
    functions
}

/// Returns the word for each address through which code can call a lock function: its own, its slot in the GOT, and
/// its entry in the PLT.
fn targets(
    elf: &ElfFile64<'_, object::LittleEndian>,
    functions: &Functions<'_>,
) -> BTreeMap<u64, &'static str> {
    let marks = &names::marks_of_primitives().map(memmem::Finder::new);
    let word = |(address, it): (&u64, &Function<'_>)| {
        Some((*address, names::synchronizes(it.name_with(marks)?)?))
    };
    let mut targets = BTreeMap::from_iter(functions.iter().filter_map(word));
    let imported = |index| {
        names::synchronizes(&names::plain(
            elf.dynamic_symbol_table()?.symbol_by_index(index).ok()?.name().ok()?,
        ))
    };
    for (slot, relocation) in elf.dynamic_relocations().into_iter().flatten() {
        let word = match relocation.target() {
            RelocationTarget::Symbol(index) => imported(index),
            _ => targets.get(&(relocation.addend() as u64)).copied(),
        };
        targets.extend(word.map(|word| (slot, word)));
    }
    for section in PLT_SECTIONS.into_iter().filter_map(|name| elf.section_by_name(name)) {
        let mut previous = Mnemonic::INVALID;
        for jump in Decoder::with_ip(
            64,
            section.data().unwrap_or_default(),
            section.address(),
            DecoderOptions::NONE,
        ) {
            let word = target(&jump).and_then(|slot| targets.get(&slot)).copied();
            let entry = jump.ip() - if previous == Mnemonic::Endbr64 { ENDBR_SIZE } else { 0 };
            targets.extend(word.map(|word| (entry, word)));
            previous = jump.mnemonic();
        }
    }
    targets
}

/// Returns the address in the file that an instruction refers to.
fn target(instruction: &Instruction) -> Option<u64> {
    match instruction.op0_kind() {
        OpKind::NearBranch64 => Some(instruction.near_branch_target()),
        _ => instruction.is_ip_rel_memory_operand().then(|| instruction.ip_rel_memory_address()),
    }
}

fn atomic(instruction: &Instruction) -> Option<(&'static str, Operand)> {
    let exchanges =
        instruction.mnemonic() == Mnemonic::Xchg && instruction.op0_kind() == OpKind::Memory;
    let base = instruction.memory_base();
    // On the stack it is only a fence.
    ((instruction.has_lock_prefix() || exchanges) && base != Register::RSP).then_some(())?;
    let word = if instruction.mnemonic() == Mnemonic::Cmpxchg { "lock" } else { ATOMIC };
    let register = base.is_gpr64().then(|| base.number());
    Some((word, Operand::Memory(register, instruction.memory_displacement64())))
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[inline(never)]
    fn counts_twice(counter: &Mutex<u32>) {
        let seen = *counter.lock().unwrap();
        *counter.lock().unwrap() = seen + 1;
    }

    #[test]
    fn table_of_this_program_has_its_locks() {
        counts_twice(std::hint::black_box(&Mutex::new(0)));
        let file = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        let elf = ElfFile64::parse(&file[..]).unwrap();
        let (language, functions) = functions(&elf, &file);
        let name = "harness_vtime::stalls::sites::tests::counts_twice";
        assert!(functions.values().any(|it| it.name() == Some(name)));
        assert!(matches!(language, Language::Rust(own) if own == "harness_vtime"));

        let table = scan(&file).unwrap();
        let sites = Site::read_all(table.as_bytes(), |point| point.starts_with("lock in std::"));
        assert!(!sites.is_empty() && sites.iter().all(|(_, site)| site.byte == 0xf0));
        // Our own code gets no breakpoints.
        assert!(!table.contains(name));
        for length in [0, 64, 4096, file.len() - 1] {
            assert_eq!(scan(&file[..length]), None);
        }
    }

    #[test]
    fn table_keeps_each_form_of_an_operand() {
        for operand in
            [Operand::Argument, Operand::Memory(None, 64), Operand::Memory(Some(0), u64::MAX)]
        {
            let site = Site {
                point: "lock in a.(*B).C".into(),
                author: Author::Library,
                byte: 0xf0,
                operand,
            };
            let mut table = String::new();
            site.write(u64::MAX - 7, &mut table);
            assert_eq!(Site::read_all(table.as_bytes(), |_| true), [(u64::MAX - 7, site)]);
        }
    }
}
