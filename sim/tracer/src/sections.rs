//! Reads single sections of an ELF file, without loading the whole file.

use elf::endian::LittleEndian;
use elf::file::{Class, FileHeader};
use elf::section::{SectionHeader, SectionHeaderTable};
use elf::string_table::StringTable;
use std::fs::File;
use std::os::unix::fs::FileExt;

const ELF_HEADER_SIZE: u64 = 64;
/// Limits what a damaged header can make the tracer allocate.
pub(crate) const SECTION_SIZE_MAX: u64 = 1 << 30;

pub(crate) struct Sections {
    file: File,
    table: Vec<u8>,
    names: Vec<u8>,
}

impl Sections {
    pub(crate) fn open(path: &str) -> Option<Sections> {
        let mut elf = Sections { file: File::open(path).ok()?, table: vec![], names: vec![] };
        let header = elf.read_at(0, ELF_HEADER_SIZE)?;
        if !header.starts_with(&elf::abi::ELFMAGIC) {
            return None;
        }
        let identity = (LittleEndian, Class::ELF64, 0, 0);
        let header = FileHeader::parse_tail(identity, &header[elf::abi::EI_NIDENT..]).ok()?;
        let size = u64::from(header.e_shnum) * u64::from(header.e_shentsize);
        elf.table = elf.read_at(header.e_shoff, size)?;
        let names = elf.headers().get(header.e_shstrndx.into()).ok()?;
        elf.names = elf.read_at(names.sh_offset, names.sh_size)?;
        Some(elf)
    }

    pub(crate) fn headers(&self) -> SectionHeaderTable<'_, LittleEndian> {
        SectionHeaderTable::new(LittleEndian, Class::ELF64, &self.table)
    }

    pub(crate) fn header(&self, name: &str) -> Option<SectionHeader> {
        let names = StringTable::new(&self.names);
        self.headers().iter().find(|it| names.get(it.sh_name as usize).ok() == Some(name))
    }

    pub(crate) fn read(&self, name: &str) -> Option<Vec<u8>> {
        let section = self.header(name)?;
        self.read_at(section.sh_offset, section.sh_size)
    }

    pub(crate) fn read_at(&self, offset: u64, size: u64) -> Option<Vec<u8>> {
        let mut bytes = (size <= SECTION_SIZE_MAX).then(|| vec![0; size as usize])?;
        self.file.read_exact_at(&mut bytes, offset).ok().map(|()| bytes)
    }
}
