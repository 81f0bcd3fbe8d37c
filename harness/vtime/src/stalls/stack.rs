//! Unwinds the stack of a stopped thread, and names its functions.

use std::fs::File;
use std::ops::Range;

use framehop::x86_64::{CacheX86_64, UnwindRegsX86_64, UnwinderX86_64};
use framehop::{ExplicitModuleSectionInfo, Module};
use object::read::elf::ElfFile64;
use object::{LittleEndian, Object, ObjectSection, ObjectSegment, ReadCache};

use super::Author;
use super::names::{self, Language};
use super::symbols::{Frame, Symbols};
use crate::kernel::Registers;
use crate::process::Process;

const DEPTH_MAX: usize = 32;
const LINES_MAX: usize = 4;
/// A thread that waits for a lock has the lock function among this many frames.
const WAIT_DEPTH: usize = 6;

/// How a function of Go sets its frame pointer within its first bytes: `mov %rsp, %rbp`, and `lea` before Go 1.21.
const FRAMES: [&[u8]; 3] = [b"\x48\x89\xe5", b"\x48\x8d\x6c\x24", b"\x48\x8d\xac\x24"];
const PROLOGUE_MAX: usize = 64;

/// The files with code in a process.
pub(crate) struct Code<'p> {
    process: &'p Process,
    unwinder: UnwinderX86_64<Vec<u8>>,
    files: Vec<Mapped>,
}

struct Mapped {
    addresses: Range<u64>,
    /// An address in the process, minus the same one in the file.
    shift: u64,
    path: String,
    symbols: std::cell::OnceCell<Option<Symbols>>,
}

/// The functions of a thread from the inside out, each with its file and line if those are known.
pub(crate) struct Stack(Vec<Frame>);

impl<'p> Code<'p> {
    pub fn of(process: &'p Process) -> Self {
        let mut code = Code { process, unwinder: UnwinderX86_64::new(), files: Vec::new() };
        process.file("maps").lines().for_each(|line| _ = code.add(line));
        code
    }

    /// Takes a line of `maps`, such as `7f00-7f10 r-xp 00026000 fe:00 7   /usr/lib/libc.so.6`.
    fn add(&mut self, line: &str) -> Option<()> {
        let number = |text: &str| u64::from_str_radix(text, 16).ok();
        let [addresses, "r-xp", offset, ..] = Vec::from_iter(line.split(' '))[..] else {
            return None;
        };
        let (start, end) = addresses.split_once('-')?;
        let (addresses, offset) = (number(start)?..number(end)?, number(offset)?);
        let path = self.process.path_inside(&line[line.find('/')?..]);
        let file = File::open(&path).ok()?;
        let file = ReadCache::new(crate::go::Reader::new(&file));
        let elf = ElfFile64::<LittleEndian, _>::parse(&file).ok()?;
        // The mapping begins at the page of its segment.
        let segment = elf
            .segments()
            .find(|it| it.permissions().executable() && it.file_range().0 >= offset)?;
        let shift =
            (addresses.start + segment.file_range().0 - offset).wrapping_sub(segment.address());
        let section = |name| {
            let section = elf.section_by_name(name)?;
            Some((
                section.address()..section.address() + section.size(),
                section.data().ok()?.to_vec(),
            ))
        };
        let ((eh_frame_svma, eh_frame), (eh_frame_hdr_svma, eh_frame_hdr)) =
            (section(".eh_frame").unzip(), section(".eh_frame_hdr").unzip());
        let sections = ExplicitModuleSectionInfo {
            eh_frame_svma,
            eh_frame,
            eh_frame_hdr_svma,
            eh_frame_hdr,
            ..Default::default()
        };
        self.unwinder.add_module(Module::new(path.clone(), addresses.clone(), shift, sections));
        self.files.push(Mapped { addresses, shift, path, symbols: Default::default() });
        Some(())
    }

    pub fn stack(&self, registers: Registers) -> Stack {
        let [pointer, base] = registers.stack();
        let mut read = |address| self.process.read_words(address).map(|[word]| word).map_err(drop);
        // Go has only frame pointers, which skip the caller of a function without a frame.
        let caller = read(pointer).ok().filter(|_| self.lacks_frame(registers.rip) == Some(true));
        let (address, pointer) =
            caller.map_or((registers.rip, pointer), |it| (it.wrapping_sub(1), pointer + 8));
        let first = UnwindRegsX86_64::new(address, pointer, base);
        let mut cache = CacheX86_64::<_>::new();
        let mut frames = self.unwinder.iter_frames(address, first, &mut cache, &mut read);
        let addresses = std::iter::from_fn(|| frames.next().ok()?).take(DEPTH_MAX);
        let addresses = caller
            .map(|_| registers.rip)
            .into_iter()
            .chain(addresses.map(|it| it.address_for_lookup()));
        Stack(addresses.filter_map(|it| self.describe(it)).flatten().collect())
    }

    fn lacks_frame(&self, address: u64) -> Option<bool> {
        let (symbols, shift) = self.symbols(address).filter(|_| self.process.is_go())?;
        let start = symbols.function(address.wrapping_sub(shift))?.0.wrapping_add(shift);
        let mut code = [0; PROLOGUE_MAX];
        self.process.read(start, &mut code).ok()?;
        let executed = &code[..PROLOGUE_MAX.min((address - start) as usize)];
        Some(FRAMES.iter().all(|it| memchr::memmem::find(executed, it).is_none()))
    }

    fn symbols(&self, address: u64) -> Option<(&Symbols, u64)> {
        let file = self.files.iter().find(|it| it.addresses.contains(&address))?;
        Some((file.symbols.get_or_init(|| Symbols::read(&file.path)).as_ref()?, file.shift))
    }

    fn describe(&self, address: u64) -> Option<Vec<Frame>> {
        let (symbols, shift) = self.symbols(address)?;
        let plain = if self.process.is_go() { names::plain_go } else { names::plain };
        let frames = symbols.frames(address.wrapping_sub(shift)).into_iter();
        Some(frames.map(|(symbol, place)| (plain(&symbol), place)).collect())
    }
}

impl Stack {
    pub fn waits_for_lock(&self) -> bool {
        self.0.iter().take(WAIT_DEPTH).any(|(name, _)| names::waits_for_lock(name))
    }

    /// Returns a line for each of the innermost functions outside of the standard library.
    pub fn lines(&self) -> Vec<String> {
        let is_shown = |name: &str| {
            let language = if name.contains('.') {
                Language::Go(String::new())
            } else {
                Language::Rust(String::new())
            };
            let is_of_libc =
                name.starts_with(['_']) || name.starts_with("pthread_") || name == "syscall";
            !is_of_libc && language.author(name).is_some_and(|author| author != Author::Runtime)
        };
        let shown = self.0.iter().filter(|(name, _)| is_shown(name)).take(LINES_MAX);
        let lines = shown.map(|(name, place)| {
            place.as_ref().map_or(name.clone(), |place| format!("{name} at {place}"))
        });
        let mut lines = Vec::from_iter(lines);
        lines.dedup();
        lines
    }
}
