//! Writes a database file of bbolt, etcd's storage engine: `etcdctl snapshot` reads it, and a real
//! etcd can be restored from it. [`super::bolt_reader`] reads such files.
//!
//! A file consists of pages of 4 KiB (bbolt 1.3 page.go, db.go, bucket.go). Pages 0 and 1 hold the
//! position of the root bucket, page 2 the list of free pages, and the others B+ trees. The
//! comments in this module give the layout of each part; all numbers are little-endian.
//!
//! The leaves of a large bucket come first and one by one ([`leaf`]), so that the file need not be
//! in memory as a whole. [`frame`] then returns the pages before and behind them.

use std::collections::BTreeMap;

/// The size of a page in bytes.
pub const PAGE: usize = 4096;
/// The first page behind the meta pages and the list of free pages.
pub const FIRST: u64 = 3;
pub(super) const PAGE_HEADER: usize = 16;
pub(super) const ELEMENT: usize = 16;
pub(super) const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;

pub(super) const BRANCH: u16 = 0x01;
pub(super) const LEAF: u16 = 0x02;
const META: u16 = 0x04;
const FREELIST: u16 = 0x10;
/// Marks an element of a leaf as a bucket.
pub(super) const IS_BUCKET: u32 = 1;

/// A key and its value.
pub type Row = (Vec<u8>, Vec<u8>);

/// One element of a page: a key with its value or child page.
struct Element {
    key: Vec<u8>,
    rest: Rest,
}

enum Rest {
    Value { flags: u32, value: Vec<u8> },
    Page(u64),
}

impl Element {
    fn size(&self) -> usize {
        let value = match &self.rest {
            Rest::Value { value, .. } => value.len(),
            Rest::Page(_) => 0,
        };
        ELEMENT + self.key.len() + value
    }
}

/// The contents of a bucket, sorted by key.
pub enum Contents {
    /// All rows.
    Rows(Vec<Row>),
    /// The first key and the page of each leaf that [`leaf`] returned.
    Leaves(Vec<(Vec<u8>, u64)>),
}

/// The pages around the leaves.
pub struct Frame {
    /// The pages before [`FIRST`].
    pub head: Vec<u8>,
    /// The pages behind the leaves.
    pub tail: Vec<u8>,
}

#[cfg(test)]
impl Frame {
    /// Returns the whole file, if it has no leaves between these pages.
    pub(crate) fn join(mut self) -> Vec<u8> {
        self.head.append(&mut self.tail);
        self.head
    }
}

/// Returns a whole file with these buckets.
#[cfg(test)]
pub fn file(buckets: Vec<(&[u8], Vec<Row>)>) -> Vec<u8> {
    let buckets = buckets.into_iter().map(|(name, rows)| (name, Contents::Rows(rows)));
    frame(FIRST, buckets.collect()).join()
}

/// Consecutive pages of a file.
struct Pages {
    first: u64,
    bytes: Vec<u8>,
}

impl Pages {
    fn next(&self) -> u64 {
        self.first + (self.bytes.len() / PAGE) as u64
    }
}

/// Returns the pages of a leaf with these rows, from `page` on.
pub fn leaf(page: u64, rows: Vec<Row>) -> Vec<u8> {
    let mut pages = Pages { first: page, bytes: Vec::new() };
    write(&mut pages, LEAF, rows.into_iter().map(element).collect());
    pages.bytes
}

/// Returns the other pages of a file with these buckets, whose leaves end before `next`.
pub fn frame(next: u64, buckets: BTreeMap<&[u8], Contents>) -> Frame {
    let mut tail = Pages { first: next, bytes: Vec::new() };
    let roots: Vec<Element> = buckets
        .into_iter()
        .map(|(name, contents)| {
            let value = bucket(&mut tail, contents);
            Element { key: name.to_vec(), rest: Rest::Value { flags: IS_BUCKET, value } }
        })
        .collect();
    let root = tree(&mut tail, LEAF, roots);
    let mut head = vec![0; FIRST as usize * PAGE];
    header(&mut head[2 * PAGE..], 2, FREELIST, 0, 0);
    for transaction in 0..2 {
        meta(&mut head[transaction * PAGE..], transaction as u64, root, tail.next());
    }
    Frame { head, tail: tail.bytes }
}

fn element((key, value): Row) -> Element {
    Element { key, rest: Rest::Value { flags: 0, value } }
}

/// Writes a bucket's contents and returns the bucket's value in its parent:
/// `| root page u64 | sequence u64 |`. With root 0, the only page follows in the value.
fn bucket(pages: &mut Pages, contents: Contents) -> Vec<u8> {
    let root = match contents {
        Contents::Rows(rows) if !rows.is_empty() => {
            tree(pages, LEAF, rows.into_iter().map(element).collect())
        }
        Contents::Leaves(leaves) if !leaves.is_empty() => {
            let leaf = |(key, page)| Element { key, rest: Rest::Page(page) };
            parent(pages, leaves.into_iter().map(leaf).collect())
        }
        _ => {
            // An empty bucket is stored as an empty page inside its value.
            let mut value = vec![0; 16 + PAGE_HEADER];
            value[24..26].copy_from_slice(&LEAF.to_le_bytes());
            return value;
        }
    };
    [root.to_le_bytes(), [0; 8]].concat()
}

/// Writes elements as a B+ tree and returns its root page.
fn tree(pages: &mut Pages, kind: u16, elements: Vec<Element>) -> u64 {
    let mut parents = Vec::new();
    let (mut page, mut size) = (Vec::new(), PAGE_HEADER);
    for element in elements {
        if !page.is_empty() && size + element.size() > PAGE {
            parents.push(write(pages, kind, std::mem::take(&mut page)));
            size = PAGE_HEADER;
        }
        size += element.size();
        page.push(element);
    }
    parents.push(write(pages, kind, page));
    parent(pages, parents)
}

/// Writes the branches above these pages and returns the root page.
fn parent(pages: &mut Pages, children: Vec<Element>) -> u64 {
    match &children[..] {
        [Element { rest: Rest::Page(root), .. }] => *root,
        _ => tree(pages, BRANCH, children),
    }
}

/// Writes one page, with overflow pages if needed, and returns its element for the parent.
///
/// ```text
/// page   | header | elements | keys and values |
/// leaf   | flags u32 | key offset u32 | key size u32 | value size u32 |
/// branch | key offset u32 | key size u32 | page u64 |
/// ```
fn write(file: &mut Pages, kind: u16, elements: Vec<Element>) -> Element {
    let id = file.next();
    let file = &mut file.bytes;
    let start = file.len();
    let size = PAGE_HEADER + elements.iter().map(Element::size).sum::<usize>();
    let pages = size.div_ceil(PAGE);
    file.resize(start + PAGE_HEADER, 0);
    header(&mut file[start..], id, kind, elements.len() as u16, pages as u32 - 1);
    let mut at = elements.len() * ELEMENT;
    for element in &elements {
        let key_size = element.key.len() as u32;
        match &element.rest {
            Rest::Value { flags, value } => {
                for word in [*flags, at as u32, key_size, value.len() as u32] {
                    file.extend_from_slice(&word.to_le_bytes());
                }
                at += element.key.len() + value.len();
            }
            Rest::Page(page) => {
                file.extend_from_slice(&(at as u32).to_le_bytes());
                file.extend_from_slice(&key_size.to_le_bytes());
                file.extend_from_slice(&page.to_le_bytes());
                at += element.key.len();
            }
        }
        // The offset of a key is relative to its own element.
        at -= ELEMENT;
    }
    for element in &elements {
        file.extend_from_slice(&element.key);
        if let Rest::Value { value, .. } = &element.rest {
            file.extend_from_slice(value);
        }
    }
    file.resize(start + pages * PAGE, 0);
    let key = elements.into_iter().next().map_or_default(|first| first.key);
    Element { key, rest: Rest::Page(id) }
}

/// Writes `| id u64 | kind u16 | number of elements u16 | overflow pages u32 |`.
fn header(page: &mut [u8], id: u64, kind: u16, count: u16, overflow: u32) {
    page[..8].copy_from_slice(&id.to_le_bytes());
    page[8..10].copy_from_slice(&kind.to_le_bytes());
    page[10..12].copy_from_slice(&count.to_le_bytes());
    page[12..16].copy_from_slice(&overflow.to_le_bytes());
}

/// Writes the meta page of a transaction. bbolt uses the valid page with the latest transaction.
fn meta(page: &mut [u8], transaction: u64, root: u64, pages: u64) {
    header(page, transaction, META, 0, 0);
    let mut meta = Vec::new();
    for word in [MAGIC, VERSION, PAGE as u32, 0] {
        meta.extend_from_slice(&word.to_le_bytes());
    }
    for word in [root, 0, 2, pages, transaction] {
        meta.extend_from_slice(&word.to_le_bytes());
    }
    meta.extend_from_slice(&fnv1a(&meta).to_le_bytes());
    page[PAGE_HEADER..PAGE_HEADER + meta.len()].copy_from_slice(&meta);
}

/// Returns the checksum of a meta page: 64-bit FNV-1a.
pub(super) fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn number<const N: usize>(file: &[u8], at: usize) -> u64 {
        let mut bytes = [0; 8];
        bytes[..N].copy_from_slice(&file[at..at + N]);
        u64::from_le_bytes(bytes)
    }

    /// Reads the rows below the page at offset `at`.
    fn rows(file: &[u8], at: usize) -> Vec<Row> {
        let count = number::<2>(file, at + 10) as usize;
        let is_leaf = number::<2>(file, at + 8) == u64::from(LEAF);
        let element = |i: usize| at + PAGE_HEADER + i * ELEMENT;
        let slice = |from: usize, len: u64| file[from..from + len as usize].to_vec();
        let mut found = Vec::new();
        for at in (0..count).map(element) {
            if is_leaf {
                let (key_at, key_size) =
                    (at + number::<4>(file, at + 4) as usize, number::<4>(file, at + 8));
                let value_at = key_at + key_size as usize;
                found.push((slice(key_at, key_size), slice(value_at, number::<4>(file, at + 12))));
            } else {
                let below = rows(file, number::<8>(file, at + 8) as usize * PAGE);
                let key_at = at + number::<4>(file, at) as usize;
                assert_eq!(slice(key_at, number::<4>(file, at + 4)), below[0].0);
                found.extend(below);
            }
        }
        found
    }

    fn bucket_rows(file: &[u8], value: &[u8]) -> Vec<Row> {
        match number::<8>(value, 0) {
            0 => rows(value, 16),
            root => rows(file, root as usize * PAGE),
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        #[ignore = "slow"]
        fn written_rows_can_be_read_from_their_bucket(
            map in prop::collection::btree_map(
                prop::collection::vec(any::<u8>(), 1..40),
                prop::collection::vec(any::<u8>(), 0..6000),
                0..120,
            ),
            rows_per_leaf in 1usize..40,
        ) {
            let all: Vec<Row> = map.into_iter().collect();
            let (mut leaves, mut index, mut next) = (Vec::new(), Vec::new(), FIRST);
            for rows in all.chunks(rows_per_leaf) {
                index.push((rows[0].0.clone(), next));
                leaves.extend(leaf(next, rows.to_vec()));
                next = FIRST + (leaves.len() / PAGE) as u64;
            }
            let buckets = [
                (&b"a"[..], Contents::Rows(Vec::new())),
                (b"b", Contents::Rows(all.clone())),
                (b"c", Contents::Leaves(index)),
            ];
            let Frame { head, tail } = frame(next, buckets.into());
            let file = [head, leaves, tail].concat();
            prop_assert_eq!(file.len() % PAGE, 0);
            let meta = PAGE + PAGE_HEADER;
            prop_assert_eq!(number::<8>(&file, meta + 56), fnv1a(&file[meta..meta + 56]));
            prop_assert_eq!(number::<8>(&file, meta + 40) as usize * PAGE, file.len());
            let root = rows(&file, number::<8>(&file, meta + 16) as usize * PAGE);
            prop_assert_eq!(root.len(), 3);
            prop_assert!(bucket_rows(&file, &root[0].1).is_empty());
            prop_assert_eq!(&bucket_rows(&file, &root[1].1), &all);
            prop_assert_eq!(&bucket_rows(&file, &root[2].1), &all);
        }
    }
}
