//! An in-memory disk image that maps file names to contents.

use crate::base::reused::PooledVec;
use crate::base::stream::name_id;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;

/// A reusable buffer for file data.
pub(super) type Bytes = PooledVec<u8>;

/// The maximum length of a file name that is stored inline, without a heap allocation.
pub(super) const MAX_INLINE_LEN: usize = 15;

/// A file name. Every disk change creates, clones and compares a name, so short names are stored
/// inline in 16 bytes.
#[derive(Clone, Debug, Eq)]
pub(super) struct FileName {
    /// For a short name, its bytes followed by its length. For a long name, a hash followed by 255.
    key: [u8; MAX_INLINE_LEN + 1],
    long: Option<Rc<String>>,
}

impl FileName {
    #[inline(always)]
    fn key_halves(&self) -> (u64, u64) {
        let key = u128::from_le_bytes(self.key);
        (key as u64, (key >> 64) as u64)
    }

    fn bytes(&self) -> &[u8] {
        self.long
            .as_ref()
            .map_or_else(|| &self.key[..self.key[MAX_INLINE_LEN].into()], |long| long.as_bytes())
    }

    /// Returns true if the name is `text`, without the cost of converting `text`.
    pub(super) fn is(&self, text: &str) -> bool {
        self.bytes() == text.as_bytes()
    }

    #[cold]
    fn new_long(text: &str) -> FileName {
        FileName {
            key: (!u128::from(name_id(text))).to_le_bytes(),
            long: Some(Rc::new(text.into())),
        }
    }
}

impl From<&str> for FileName {
    #[inline]
    fn from(text: &str) -> FileName {
        if text.len() > MAX_INLINE_LEN {
            return FileName::new_long(text);
        }
        let pack_bytes = |bytes: &[u8]| {
            bytes.iter().rfold(0, |pack_bytes, byte| pack_bytes << 8 | u64::from(*byte))
        };
        let (low, high) = text.as_bytes().split_at(text.len().min(8));
        let high = pack_bytes(high) | (text.len() as u64) << 56;
        FileName {
            key: (u128::from(high) << 64 | u128::from(pack_bytes(low))).to_le_bytes(),
            long: None,
        }
    }
}

impl Deref for FileName {
    type Target = str;

    fn deref(&self) -> &str {
        str::from_utf8(self.bytes()).expect("file names are valid UTF-8")
    }
}

impl PartialEq for FileName {
    #[inline(always)]
    fn eq(&self, other: &FileName) -> bool {
        self.key_halves() == other.key_halves() && (self.long.is_none() || self.cmp(other).is_eq())
    }
}

impl Ord for FileName {
    #[cold]
    fn cmp(&self, other: &FileName) -> Ordering {
        self.bytes().cmp(other.bytes())
    }
}

impl PartialOrd for FileName {
    fn partial_cmp(&self, other: &FileName) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The maximum number of files that are looked up by linear search.
const MAX_LINEAR_FILES: usize = 12;

/// A map from file names to file contents.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskImage {
    /// The first `MAX_LINEAR_FILES` files, unordered. Most disks have no other files.
    linear: Vec<(FileName, Bytes)>,
    overflow: BTreeMap<FileName, Bytes>,
}

impl DiskImage {
    #[inline(always)]
    fn linear_index(&self, file: &FileName) -> Option<usize> {
        self.linear.iter().position(|(name, _)| name == file)
    }

    pub(super) fn get(&self, file: &FileName) -> Option<&[u8]> {
        let found = self.linear_index(file).map(|index| &self.linear[index].1);
        found.or_else(|| self.overflow.get(file)).map(|contents| &contents[..])
    }

    /// Returns the contents of a file for writing, creating the file if it does not exist.
    #[inline]
    pub(super) fn open(&mut self, file: &FileName) -> &mut Bytes {
        match self.linear_index(file) {
            Some(index) => &mut self.linear[index].1,
            None => self.open_slow_path(file),
        }
    }

    #[inline(never)]
    fn open_slow_path(&mut self, file: &FileName) -> &mut Bytes {
        let index = self.linear.len();
        if index == MAX_LINEAR_FILES || !self.overflow.is_empty() {
            return self.overflow.entry(file.clone()).or_default();
        }
        self.linear.push((file.clone(), Bytes::default()));
        &mut self.linear[index].1
    }

    #[inline]
    pub(super) fn remove(&mut self, file: &FileName) -> Option<Bytes> {
        match self.linear_index(file) {
            Some(index) => Some(self.linear.swap_remove(index).1),
            None if self.overflow.is_empty() => None,
            None => self.overflow.remove(file),
        }
    }

    /// Returns the files whose names start with `prefix`, sorted by name.
    pub(super) fn files<'a>(
        &'a self,
        prefix: &str,
    ) -> impl Iterator<Item = (&'a FileName, &'a [u8])> + use<'a> {
        let has_prefix =
            |(name, _): &(&FileName, &Bytes)| name.bytes().starts_with(prefix.as_bytes());
        let overflow = self.overflow.range(FileName::from(prefix)..).take_while(has_prefix);
        let linear = self.linear.iter().map(|(name, contents)| (name, contents)).filter(has_prefix);
        let mut files: Vec<_> = overflow.chain(linear).collect();
        files.sort_by_key(|(name, _)| *name);
        files.into_iter().map(|(name, contents)| (name, &contents[..]))
    }

    /// Returns the names of all files in sorted order.
    pub(super) fn names(&self) -> impl Iterator<Item = &FileName> {
        self.files("").map(|(name, _)| name)
    }

    /// Returns a copy of the image that contains only `files`. Missing files are skipped.
    pub(super) fn clone_subset(&self, files: &[FileName]) -> DiskImage {
        let mut image = DiskImage::default();
        for file in files {
            if let Some(contents) = self.get(file) {
                contents.clone_into(image.open(file));
            }
        }
        image
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_names_are_distinct_and_sorted() {
        let names =
            ["", "a", "a\0", "fifteen-letters", "fifteen-letters!", "fifteen-letters?", "é"];
        let mut image = DiskImage::default();
        for name in names.into_iter().rev() {
            image.open(&name.into()).extend(name.bytes());
        }
        assert!(image.names().map(|name| &**name).eq(names));
        for name in names {
            assert_eq!(image.get(&name.into()), Some(name.as_bytes()));
        }
    }

    #[test]
    fn reopening_file_after_removals_creates_no_duplicate() {
        let name = |number: usize| FileName::from(format!("{number:02}").as_str());
        let mut image = DiskImage::default();
        (0..3 * MAX_LINEAR_FILES).for_each(|number| image.open(&name(number)).push(1));
        assert!(image.remove(&name(0)).is_some() && image.remove(&name(19)).is_some());
        image.open(&name(18)).push(2);
        assert_eq!(image.get(&name(18)), Some(&[1, 2][..]));
        assert!(image.files("1").map(|(name, _)| name.clone()).eq((10..19).map(name)));
    }
}
