//! Reads a database file of bbolt, for a member that starts from a snapshot of etcd. [`super::bolt`]
//! describes the format.
//!
//! The file may be damaged, so every offset and every page number is checked.

use super::bolt::{BRANCH, ELEMENT, IS_BUCKET, LEAF, MAGIC, PAGE, PAGE_HEADER, fnv1a};

/// A key and its value.
pub type Row<'a> = (&'a [u8], &'a [u8]);

/// An open file.
pub struct Database<'a> {
    bytes: &'a [u8],
    meta: Meta,
}

/// The result of a transaction.
#[derive(Clone, Copy)]
struct Meta {
    page_size: usize,
    root: u64,
    transaction: u64,
}

/// An element of a leaf page.
struct Element<'a> {
    is_bucket: bool,
    key: &'a [u8],
    value: &'a [u8],
}

impl<'a> Database<'a> {
    /// Opens the newest valid state in a file, or returns `None` if there is none.
    pub fn open(bytes: &'a [u8]) -> Option<Self> {
        let first = Meta::read(bytes, 0);
        let second = Meta::read(bytes, first.map_or(PAGE, |meta| meta.page_size));
        let meta = first.into_iter().chain(second).max_by_key(|meta| meta.transaction)?;
        Some(Database { bytes, meta })
    }

    /// Returns the rows of a bucket in order. A missing bucket has no rows. Returns `None` if the
    /// file is damaged.
    pub fn bucket(&self, name: &[u8]) -> Option<Vec<Row<'a>>> {
        let buckets = self.elements(self.page(self.meta.root)?)?;
        let Some(bucket) = buckets.iter().find(|found| found.is_bucket && found.key == name) else {
            return Some(Vec::new());
        };
        let elements = match number::<8>(bucket.value, 0)? {
            // A small bucket is a page inside its value.
            0 => self.elements(bucket.value.get(16..)?)?,
            root => self.elements(self.page(root)?)?,
        };
        Some(elements.into_iter().map(|found| (found.key, found.value)).collect())
    }

    fn page(&self, id: u64) -> Option<&'a [u8]> {
        let size = self.meta.page_size;
        let page = self.bytes.get(usize::try_from(id).ok()?.checked_mul(size)?..)?;
        let overflow = number::<4>(page, 12)? as usize;
        page.get(..(overflow + 1).checked_mul(size)?)
    }

    /// Returns the elements of all leaves below a page.
    fn elements(&self, page: &'a [u8]) -> Option<Vec<Element<'a>>> {
        let (mut found, mut pages) = (Vec::new(), vec![page]);
        // A damaged file could refer to a page more than once.
        let mut left = self.bytes.len() / self.meta.page_size;
        while let Some(page) = pages.pop() {
            let (kind, count) = (number::<2>(page, 8)? as u16, number::<2>(page, 10)? as usize);
            let mut children = Vec::new();
            for i in 0..count {
                let element = page.get(PAGE_HEADER + i * ELEMENT..)?;
                if kind == BRANCH {
                    left = left.checked_sub(1)?;
                    children.push(self.page(number::<8>(element, 8)?)?);
                    continue;
                }
                let (at, key) =
                    (number::<4>(element, 4)? as usize, number::<4>(element, 8)? as usize);
                let (key, rest) = element.get(at..)?.split_at_checked(key)?;
                let value = rest.get(..number::<4>(element, 12)? as usize)?;
                let is_bucket = number::<4>(element, 0)? == u64::from(IS_BUCKET);
                found.push(Element { is_bucket, key, value });
            }
            if kind != BRANCH && kind != LEAF {
                return None;
            }
            pages.extend(children.into_iter().rev());
        }
        Some(found)
    }
}

impl Meta {
    fn read(bytes: &[u8], page: usize) -> Option<Meta> {
        let meta = bytes.get(page + PAGE_HEADER..page + PAGE_HEADER + 64)?;
        let is_valid = number::<4>(meta, 0)? == u64::from(MAGIC)
            && number::<8>(meta, 56)? == fnv1a(&meta[..56])
            && number::<4>(meta, 8)? > 0;
        let page_size = number::<4>(meta, 8)? as usize;
        let (root, transaction) = (number::<8>(meta, 16)?, number::<8>(meta, 48)?);
        is_valid.then_some(Meta { page_size, root, transaction })
    }
}

/// Reads a little-endian number of `N` bytes.
fn number<const N: usize>(bytes: &[u8], at: usize) -> Option<u64> {
    let mut number = [0; 8];
    number[..N].copy_from_slice(bytes.get(at..at + N)?);
    Some(u64::from_le_bytes(number))
}

#[cfg(test)]
mod tests {
    use super::super::bolt;
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        #[ignore = "slow"]
        fn written_buckets_are_read_and_damage_does_not_panic(
            map in prop::collection::btree_map(
                prop::collection::vec(any::<u8>(), 1..40),
                prop::collection::vec(any::<u8>(), 0..6000),
                0..120,
            ),
            noise in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..20),
        ) {
            let all: Vec<bolt::Row> = map.into_iter().collect();
            let mut file = bolt::file(vec![(&b"a"[..], Vec::new()), (&b"b"[..], all.clone())]);
            {
                let database = Database::open(&file).unwrap();
                let rows = database.bucket(b"b").unwrap();
                let rows: Vec<bolt::Row> =
                    rows.into_iter().map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
                prop_assert_eq!(rows, all);
                prop_assert_eq!(database.bucket(b"a"), Some(vec![]));
                prop_assert_eq!(database.bucket(b"c"), Some(vec![]));
            }
            for (at, byte) in noise {
                let at = at.index(file.len());
                file[at] = byte;
            }
            if let Some(database) = Database::open(&file) {
                drop(database.bucket(b"b"));
            }
        }
    }
}
