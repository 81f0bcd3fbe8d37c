//! The machine code that the points of a Go program call. It is data in this process.
//!
//! Arguments are in registers at the entry of a function, and only `r12`, `r13` and the flags are free. Go leaves
//! several hundred bytes of stack below the limit that the function is about to check.

const SIZE: usize = 256;

/// The entries of the stub, one for each form of the beginning of a function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PointEntry {
    /// Up to Go 1.16: the load of the goroutine, which has to be copied to [`PointEntry::LOAD_SLOT`].
    Load = 128,
    /// From Go 1.17 on: the check of a small or a large frame, with a jump of one byte or of four.
    SmallNear = 144,
    LargeNear = 149,
    SmallFar = 192,
    LargeFar = 197,
}

impl PointEntry {
    pub const LOAD_SLOT: usize = 133;
    /// The place of two addresses: the return from a point that only counts, and the counter of the vDSO's stub.
    pub const COUNT_SLOT: u64 = 8;

    pub fn offset(self) -> u64 {
        self as u64
    }
}

#[cfg(target_arch = "x86_64")]
std::arch::global_asm!(
    ".pushsection .rodata",
    ".globl harness_vtime_point_stub",
    ".hidden harness_vtime_point_stub",
    "harness_vtime_point_stub:",
    ".Lpoint_is_on: .byte 0",
    ".org harness_vtime_point_stub + {count}",
    ".Lpoint_counting: .quad 0",
    ".Lpoint_counter: .quad 0",
    // The argument of the call is the address in the function to which the stub returns.
    ".Lpoint_call:",
    "mov 8(%rsp), %r13; cmp .Lpoint_counting(%rip), %r13; jne 3f",
    "mov .Lpoint_counter(%rip), %r13; incl (%r13); testl ${mask}, (%r13); jnz 2f",
    "mov ${tick}, %r13d; jmp 4f",
    "3: mov ${call}, %r13d",
    "cmpb $0, .Lpoint_is_on(%rip); je 2f",
    "4: push %rax; push %rcx; push %r11; push %rdi; mov 40(%rsp), %rdi",
    "mov %r13d, %eax; syscall",
    "pop %rdi; pop %r11; pop %rcx; pop %rax",
    "2: ret",
    ".org harness_vtime_point_stub + {load}",
    "call .Lpoint_call; .fill 9, 1, 0x90; ret",
    // The distance of the jump is still in the function, behind the call. `pop`, `mov` and `lea` keep the flags.
    ".org harness_vtime_point_stub + {near}",
    "lea 8(%rsp), %r12",
    "call .Lpoint_call; cmp 16(%r14), %r12",
    "pop %r12; movsbq (%r12), %r13; lea 1(%r12), %r12",
    "ja 2f; add %r13, %r12",
    "2: jmp *%r12",
    ".org harness_vtime_point_stub + {far}",
    "lea 8(%rsp), %r12",
    "call .Lpoint_call; cmp 16(%r14), %r12",
    "pop %r12; movslq 1(%r12), %r13; lea 5(%r12), %r12",
    "ja 2f; add %r13, %r12",
    "2: jmp *%r12",
    ".org harness_vtime_point_stub + {size}",
    ".popsection",
    call = const crate::calls::Call::point as i32,
    tick = const crate::calls::Call::tick as i32,
    mask = const super::TICK - 1,
    count = const PointEntry::COUNT_SLOT,
    load = const PointEntry::Load as usize,
    near = const PointEntry::SmallNear as usize,
    far = const PointEntry::SmallFar as usize,
    size = const SIZE,
    options(att_syntax),
);

/// Returns the code, or `None` if there is none for this processor.
pub(crate) fn point_stub() -> Option<&'static [u8; SIZE]> {
    #[cfg(target_arch = "x86_64")]
    {
        // SAFETY: the assembly above defines this symbol, with this size, in a section that is never written.
        unsafe extern "C" {
            #[link_name = "harness_vtime_point_stub"]
            safe static STUB: [u8; SIZE];
        }
        Some(&STUB)
    }
    #[cfg(not(target_arch = "x86_64"))]
    None
}
