//! An in-memory disk image that maps file names to contents.

use crate::reused::Reused;
use crate::stream::name_id;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;

/// A reusable buffer for file data.
pub(super) type Bytes = Reused<u8>;

/// The maximum length of a file name that is stored inline, without a heap allocation.
const SHORT: usize = 15;

/// A file name. Every disk change creates, clones and compares a name, so short names are stored
/// inline in 16 bytes.
#[derive(Clone, Debug, Eq)]
pub(super) struct Name {
    /// For a short name, its bytes followed by its length. For a long name, a hash followed by 255.
    key: [u8; SHORT + 1],
    long: Option<Rc<String>>,
}

impl Name {
    #[inline(always)]
    fn words(&self) -> (u64, u64) {
        let key = u128::from_le_bytes(self.key);
        (key as u64, (key >> 64) as u64)
    }

    fn bytes(&self) -> &[u8] {
        self.long
            .as_ref()
            .map_or_else(|| &self.key[..self.key[SHORT].into()], |long| long.as_bytes())
    }

    #[cold]
    fn long(text: &str) -> Name {
        Name { key: (!u128::from(name_id(text))).to_le_bytes(), long: Some(Rc::new(text.into())) }
    }
}

impl From<&str> for Name {
    #[inline]
    fn from(text: &str) -> Name {
        if text.len() > SHORT {
            return Name::long(text);
        }
        let word = |bytes: &[u8]| bytes.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte));
        let (low, high) = text.as_bytes().split_at(text.len().min(8));
        let high = word(high) | (text.len() as u64) << 56;
        Name { key: (u128::from(high) << 64 | u128::from(word(low))).to_le_bytes(), long: None }
    }
}

impl Deref for Name {
    type Target = str;

    fn deref(&self) -> &str {
        str::from_utf8(self.bytes()).expect("file names are valid UTF-8")
    }
}

impl PartialEq for Name {
    #[inline(always)]
    fn eq(&self, other: &Name) -> bool {
        self.words() == other.words() && (self.long.is_none() || self.cmp(other).is_eq())
    }
}

impl Ord for Name {
    #[cold]
    fn cmp(&self, other: &Name) -> Ordering {
        self.bytes().cmp(other.bytes())
    }
}

impl PartialOrd for Name {
    fn partial_cmp(&self, other: &Name) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The maximum number of files that are looked up by linear search.
const FEW: usize = 12;

/// A map from file names to file contents.
#[derive(Clone, Debug, Default)]
pub(super) struct Image {
    /// The first `MAX_LINEAR_FILES` files, unordered. Most disks have no other files.
    few: Vec<(Name, Bytes)>,
    more: BTreeMap<Name, Bytes>,
}

impl Image {
    #[inline(always)]
    fn place(&self, file: &Name) -> Option<usize> {
        self.few.iter().position(|(name, _)| name == file)
    }

    pub(super) fn get(&self, file: &Name) -> Option<&[u8]> {
        let few = self.place(file).map(|place| &self.few[place].1);
        few.or_else(|| self.more.get(file)).map(|contents| &contents[..])
    }

    /// Returns the contents of a file for writing, creating the file if it does not exist.
    #[inline]
    pub(super) fn open(&mut self, file: &Name) -> &mut Bytes {
        match self.place(file) {
            Some(place) => &mut self.few[place].1,
            None => self.open_other(file),
        }
    }

    #[inline(never)]
    fn open_other(&mut self, file: &Name) -> &mut Bytes {
        let place = self.few.len();
        if place == FEW || !self.more.is_empty() {
            return self.more.entry(file.clone()).or_default();
        }
        self.few.push((file.clone(), Bytes::default()));
        &mut self.few[place].1
    }

    #[inline]
    pub(super) fn remove(&mut self, file: &Name) -> Option<Bytes> {
        match self.place(file) {
            Some(place) => Some(self.few.swap_remove(place).1),
            None if self.more.is_empty() => None,
            None => self.more.remove(file),
        }
    }

    /// Returns the files whose names start with `prefix`, sorted by name.
    pub(super) fn files<'a>(
        &'a self,
        prefix: &str,
    ) -> impl Iterator<Item = (&'a Name, &'a [u8])> + use<'a> {
        let begins = |(name, _): &(&Name, &Bytes)| name.bytes().starts_with(prefix.as_bytes());
        let more = self.more.range(Name::from(prefix)..).take_while(begins);
        let few = self.few.iter().map(|(name, contents)| (name, contents)).filter(begins);
        let mut files: Vec<_> = more.chain(few).collect();
        files.sort_by_key(|(name, _)| *name);
        files.into_iter().map(|(name, contents)| (name, &contents[..]))
    }

    /// Returns the names of all files in sorted order.
    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.files("").map(|(name, _)| name)
    }

    /// Returns a copy of the image that contains only `files`. Missing files are skipped.
    pub(super) fn only(&self, files: &[Name]) -> Image {
        let mut image = Image::default();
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
    fn names_of_any_length_are_told_apart_and_listed_in_order() {
        let names =
            ["", "a", "a\0", "fifteen-letters", "fifteen-letters!", "fifteen-letters?", "é"];
        let mut image = Image::default();
        for name in names.into_iter().rev() {
            image.open(&name.into()).extend(name.bytes());
        }
        assert!(image.names().map(|name| &**name).eq(names));
        for name in names {
            assert_eq!(image.get(&name.into()), Some(name.as_bytes()));
        }
    }

    #[test]
    fn a_file_is_there_once_however_many_come_and_go() {
        let name = |number: usize| Name::from(format!("{number:02}").as_str());
        let mut image = Image::default();
        (0..3 * FEW).for_each(|number| image.open(&name(number)).push(1));
        assert!(image.remove(&name(0)).is_some() && image.remove(&name(19)).is_some());
        image.open(&name(18)).push(2);
        assert_eq!(image.get(&name(18)), Some(&[1, 2][..]));
        assert!(image.files("1").map(|(name, _)| name.clone()).eq((10..19).map(name)));
    }
}
