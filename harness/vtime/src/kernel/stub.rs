//! The machine code that replaces the functions of a child's vDSO. It is data in this process.
//!
//! It begins with four words that the scheduler stores: the monotonic time and the wall time in nanoseconds, two
//! settings, and the address of a counter of the readings. The settings say whether each reading has to be a system call,
//! and which bits of that counter are added to the wall time. Entries follow, one jump for each function. It ends with
//! the entries for functions of [libraries](crate::libraries).

/// Each reading with this number is a call, so that the scheduler sees a loop that only reads the clock.
pub(crate) const TICK: u32 = 1024;
/// The functions in the order of their entries.
pub(crate) const STUB_ENTRIES: [&str; 5] = [
    "__vdso_clock_gettime",
    "__vdso_gettimeofday",
    "__vdso_time",
    "__vdso_getcpu",
    "__vdso_getrandom",
];
/// The size of an entry. The first one begins after the words.
pub(crate) const STUB_ENTRY_SIZE: usize = 8;
/// Each lock with this number is a call.
pub(crate) const LOCKS_PER_CALL: u32 = 16_384;
/// The place of the first entry for a library. Each has the address of the real function, and then its code.
pub(crate) const LIBRARY_ENTRIES: u64 = 440;
pub(crate) const LIBRARY_ENTRY_SIZE: u64 = 24;
const SIZE: usize = 552;

#[cfg(target_arch = "x86_64")]
std::arch::global_asm!(
    ".pushsection .rodata",
    ".balign 8",
    ".globl harness_vtime_stub",
    ".hidden harness_vtime_stub",
    "harness_vtime_stub:",
    ".Lvtime_monotonic: .quad 0",
    ".Lvtime_wall: .quad 0",
    ".Lvtime_is_traced: .long 0",
    ".Lvtime_added_bits: .long 0",
    ".Lvtime_counter: .quad 0",
    "jmp .Lvtime_clock_gettime; .balign 8",
    "jmp .Lvtime_gettimeofday; .balign 8",
    "jmp .Lvtime_time; .balign 8",
    "mov $309, %eax; syscall; ret; .balign 8",
    // getrandom: ENOSYS makes the caller use the system call.
    "mov $-38, %rax; ret",
    //
    ".Lvtime_count:",
    "mov .Lvtime_counter(%rip), %rax; incl (%rax); testl ${mask}, (%rax); jnz 2f",
    "mov ${tick}, %eax; syscall",
    "2: ret",
    //
    ".Lvtime_clock_gettime:",
    "cmpl $0, .Lvtime_is_traced(%rip); jne 3f",
    // Clocks 2 and 3 count CPU time, and those after 7 are rare.
    "cmp $7, %edi; ja 3f; cmp $2, %edi; je 3f; cmp $3, %edi; je 3f",
    "call .Lvtime_count",
    "mov .Lvtime_counter(%rip), %rax; mov (%rax), %eax; and .Lvtime_added_bits(%rip), %eax",
    "add .Lvtime_wall(%rip), %rax; test %edi, %edi; je 2f; cmp $5, %edi; je 2f",
    "mov .Lvtime_monotonic(%rip), %rax",
    "2: xor %edx, %edx; mov $1000000000, %ecx; div %rcx",
    "mov %rax, (%rsi); mov %rdx, 8(%rsi); xor %eax, %eax; ret",
    "3: mov $228, %eax; syscall; ret",
    //
    ".Lvtime_gettimeofday:",
    "cmpl $0, .Lvtime_is_traced(%rip); jne 3f; test %rsi, %rsi; jne 3f; test %rdi, %rdi; je 3f",
    "call .Lvtime_count",
    "mov .Lvtime_wall(%rip), %rax; xor %edx, %edx; mov $1000, %ecx; div %rcx",
    "xor %edx, %edx; mov $1000000, %ecx; div %rcx",
    "mov %rax, (%rdi); mov %rdx, 8(%rdi); xor %eax, %eax; ret",
    "3: mov $96, %eax; syscall; ret",
    //
    ".Lvtime_time:",
    "cmpl $0, .Lvtime_is_traced(%rip); jne 3f",
    "call .Lvtime_count",
    "mov .Lvtime_wall(%rip), %rax; xor %edx, %edx; mov $1000000000, %ecx; div %rcx",
    "test %rdi, %rdi; je 2f; mov %rax, (%rdi)",
    "2: ret",
    "3: mov $201, %eax; syscall; ret",
    // These functions have one argument, so `rsi` is free. The counter follows that of the readings.
    ".Lvtime_lock:",
    "mov .Lvtime_counter(%rip), %rax; incl 4(%rax); testl ${lock_mask}, 4(%rax); jnz 2f",
    "mov ${locks}, %eax; syscall",
    "2: jmp *%rsi",
    ".org harness_vtime_stub + {lock_entries}",
    ".rept 3",
    "2: .quad 0; mov 2b(%rip), %rsi; jmp .Lvtime_lock; .org 2b + {lock_entry}",
    ".endr",
    // `std::random_device` calls `getrandom` for four bytes, until no signal interrupts that.
    ".quad 0",
    "push %rax",
    "2: mov %rsp, %rdi; mov $4, %esi; xor %edx, %edx; mov $318, %eax; syscall; cmp $-4, %eax; je 2b",
    "pop %rax; ret",
    // Fails to assemble if the code is longer.
    ".org harness_vtime_stub + {size}",
    ".popsection",
    size = const SIZE,
    mask = const TICK - 1,
    lock_mask = const LOCKS_PER_CALL - 1,
    locks = const crate::calls::Call::locks as i32,
    lock_entries = const LIBRARY_ENTRIES,
    lock_entry = const LIBRARY_ENTRY_SIZE,
    tick = const crate::calls::Call::tick as i32,
    options(att_syntax),
);

/// Returns the code, or `None` if there is none for this processor.
pub(crate) fn stub() -> Option<&'static [u8; SIZE]> {
    #[cfg(target_arch = "x86_64")]
    {
        // SAFETY: the assembly above defines this symbol, with this size, in a section that is never written.
        unsafe extern "C" {
            #[link_name = "harness_vtime_stub"]
            safe static STUB: [u8; SIZE];
        }
        Some(&STUB)
    }
    #[cfg(not(target_arch = "x86_64"))]
    None
}
