//! Counts the heap of the test process.

#![allow(unsafe_code, reason = "an allocator is an unsafe trait; this one counts and passes on")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicU64, Ordering};

use mimalloc::MiMalloc;
use parking_lot::Mutex;

/// Each test holds this lock, because all threads share the counters.
pub(crate) static COUNTERS: Mutex<()> = Mutex::new(());

static ALLOCATED: AtomicU64 = AtomicU64::new(0);
static FREED: AtomicU64 = AtomicU64::new(0);

#[global_allocator]
static ALLOCATOR: Counting = Counting;

struct Counting;

/// The allocator that wastes less: the system's adds a header to each block, and mimalloc rounds larger ones up.
fn allocator_of(layout: Layout) -> &'static dyn GlobalAlloc {
    if layout.size() <= 1024 { &MiMalloc } else { &System }
}

// SAFETY: a block is freed with the layout of its allocation, and therefore by the allocator that returned it.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.fetch_add(layout.size() as u64, Ordering::Relaxed);
        // SAFETY: the caller upholds the contract of `alloc`.
        unsafe { allocator_of(layout).alloc(layout) }
    }

    unsafe fn dealloc(&self, ptr: *mut u8, layout: Layout) {
        FREED.fetch_add(layout.size() as u64, Ordering::Relaxed);
        // SAFETY: the caller upholds the contract of `dealloc`.
        unsafe { allocator_of(layout).dealloc(ptr, layout) }
    }
}

/// Bytes of all allocations so far.
pub(crate) fn allocated() -> u64 {
    ALLOCATED.load(Ordering::Relaxed)
}

/// Bytes in use.
pub(crate) fn in_use() -> u64 {
    allocated() - FREED.load(Ordering::Relaxed)
}
