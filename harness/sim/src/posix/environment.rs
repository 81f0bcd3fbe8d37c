//! Lists a host's own variables in `environ`, where `std::env::vars` finds them.
//!
//! All threads share that array, so only a run with its own process may change it. The arrays are
//! never freed, because C code can keep pointers into them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{CStr, CString, c_char};

use crate::model::ids::ProcessId;
use crate::state::current;
use crate::thread::os::is_run_process;

type Entry = *mut c_char;

unsafe extern "C" {
    static mut environ: *mut Entry;
}

#[derive(Default)]
struct Listing {
    /// `NAME=value` for each variable of the host.
    own: Vec<Entry>,
    /// The entries of the real process when `merged` was built.
    inherited: Vec<Entry>,
    merged: Vec<Entry>,
    /// A terminated copy of `merged`.
    array: Option<*mut Entry>,
}

thread_local! {
    static HAS_LISTINGS: Cell<bool> = const { Cell::new(false) };
    static LISTINGS: RefCell<BTreeMap<ProcessId, Listing>> = const { RefCell::new(BTreeMap::new()) };
    /// The process whose listing is installed, and the array that it has replaced.
    static INSTALLED: Cell<Option<(ProcessId, *mut Entry)>> = const { Cell::new(None) };
}

pub(crate) fn list(process: ProcessId, variables: &[(String, String)]) {
    assert!(is_run_process(), "other tests would see the variables");
    // A process that lists its first variables has nothing installed yet.
    let running = INSTALLED.get().map(|(running, _)| running).or_else(current::process);
    switch_to(None);
    let texts = variables.iter().flat_map(|(name, value)| CString::new(format!("{name}={value}")));
    let listing = Listing { own: texts.map(CString::into_raw).collect(), ..Listing::default() };
    LISTINGS.with_borrow_mut(|listings| listings.insert(process, listing));
    HAS_LISTINGS.set(true);
    switch_to(running);
}

#[inline(always)]
pub(super) fn is_first_entry(text: *const c_char) -> bool {
    // SAFETY: `environ` is null or has an element. `set_var` is unsafe while another thread reads variables.
    unsafe { !environ.is_null() && environ.read().cast_const() == text }
}

/// Must be called when another process starts to run.
#[inline(always)]
pub(super) fn switch_to(process: Option<ProcessId>) {
    if HAS_LISTINGS.get() {
        // SAFETY: only one thread of the run executes at a time, and no array is ever freed.
        _ = LISTINGS.try_with(|listings| unsafe { switch(&mut listings.borrow_mut(), process) });
    }
}

unsafe fn switch(listings: &mut BTreeMap<ProcessId, Listing>, process: Option<ProcessId>) {
    // SAFETY: the caller's promise.
    unsafe {
        if let Some((previous, replaced)) = INSTALLED.take() {
            let listing = listings.get_mut(&previous).expect("it was installed");
            let mut entries = current_entries();
            if entries == listing.merged {
                environ = replaced;
            } else {
                // The host has called `set_var`, which affects the whole process, as it does without a listing.
                entries.retain(|entry| !listing.own.contains(entry));
                entries.extend(
                    listing.inherited.iter().filter(|entry| !listing.merged.contains(entry)),
                );
                environ = terminated(&entries);
                listing.array = None;
            }
        }
        let Some(process) = process else { return };
        let Some(listing) = listings.get_mut(&process) else { return };
        let inherited = current_entries();
        if listing.array.is_none() || inherited != listing.inherited {
            let is_hidden =
                |entry: &Entry| listing.own.iter().any(|own| name(*own) == name(*entry));
            let visible = inherited.iter().filter(|entry| !is_hidden(entry));
            listing.merged = visible.chain(&listing.own).copied().collect();
            listing.array = Some(terminated(&listing.merged));
            listing.inherited = inherited;
        }
        INSTALLED.set(Some((process, environ)));
        environ = listing.array.expect("it was just built");
    }
}

unsafe fn current_entries() -> Vec<Entry> {
    // SAFETY: `environ` is null, or an array that ends with a null pointer.
    unsafe {
        let start = environ;
        let length = if start.is_null() { 0 } else { usize::MAX };
        (0..length)
            .map(|index| start.add(index).read())
            .take_while(|entry| !entry.is_null())
            .collect()
    }
}

unsafe fn name<'a>(entry: Entry) -> Option<&'a [u8]> {
    // SAFETY: each entry is a C string.
    unsafe { CStr::from_ptr(entry) }.to_bytes().split(|byte| *byte == b'=').next()
}

fn terminated(entries: &[Entry]) -> *mut Entry {
    [entries, &[std::ptr::null_mut()]].concat().leak().as_mut_ptr()
}
