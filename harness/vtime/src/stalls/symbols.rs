//! Names the functions and source lines of a file with code.

use std::collections::BTreeMap;
use std::rc::Rc;

use addr2line::Context;
use gimli::{Dwarf, EndianRcSlice, LittleEndian, SectionId};
use miniz_oxide::inflate::decompress_to_vec_zlib_with_limit;
use object::read::elf::ElfFile64;
use object::{CompressionFormat, Object, ObjectSection, ObjectSymbol, SymbolKind};

/// A function's symbol, with its file and line if those are known.
pub(super) type Frame = (String, Option<String>);

pub(super) struct Symbols {
    /// The size and the name of each, by its address.
    functions: BTreeMap<u64, (u64, String)>,
    lines: Option<Context<EndianRcSlice<LittleEndian>>>,
}

impl Symbols {
    pub fn read(path: &str) -> Option<Self> {
        let file = std::fs::read(path).ok()?;
        let elf = ElfFile64::<object::LittleEndian>::parse(&file[..]).ok()?;
        let symbols = elf
            .dynamic_symbols()
            .chain(elf.symbols())
            .filter(|it| it.kind() == SymbolKind::Text && it.size() > 0);
        let functions =
            symbols.filter_map(|it| Some((it.address(), (it.size(), it.name().ok()?.to_owned()))));
        let section = |id: SectionId| -> Option<Rc<[u8]>> {
            let section = elf.section_by_name(id.name())?.compressed_data().ok()?;
            match section.format {
                CompressionFormat::None => Some(section.data.into()),
                // Go's linker does this by default.
                _ => decompress_to_vec_zlib_with_limit(
                    section.data,
                    section.uncompressed_size as usize,
                )
                .ok()
                .map(Into::into),
            }
        };
        let dwarf = Dwarf::load(|id| {
            Ok::<_, ()>(EndianRcSlice::new(section(id).unwrap_or_default(), LittleEndian))
        });
        Some(Symbols {
            functions: functions.collect(),
            lines: Context::from_dwarf(dwarf.ok()?).ok(),
        })
    }

    /// Returns the start and the symbol of the function at an address.
    pub fn function(&self, address: u64) -> Option<(u64, &str)> {
        let (start, (size, name)) = self.functions.range(..=address).next_back()?;
        (address - start < *size).then_some((*start, name))
    }

    /// Returns the function at an address, after those that are inlined there.
    pub fn frames(&self, address: u64) -> Vec<Frame> {
        let mut frames =
            self.lines.as_ref().and_then(|it| it.find_frames(address).skip_all_loads().ok());
        let described = std::iter::from_fn(|| frames.as_mut()?.next().ok()?).filter_map(|frame| {
            let place = frame.location.and_then(|it| Some(format!("{}:{}", it.file?, it.line?)));
            Some((frame.function?.raw_name().ok()?.into_owned(), place))
        });
        let mut described = Vec::from_iter(described);
        if described.is_empty() {
            described.extend(self.function(address).map(|(_, name)| (name.to_owned(), None)));
        }
        described
    }
}
