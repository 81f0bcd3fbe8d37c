//! Denies real sockets to code that bypasses the C library, such as rustix, and intercepts its renames.
//!
//! A filter cannot be turned off while the director runs, and threads and programs inherit it. So it
//! applies only to system call instructions inside this executable. Calls from the C library have
//! already passed the overrides.

use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JGT, BPF_JMP, BPF_LD, BPF_RET, BPF_W, sock_filter};

/// The libc crate lacks this number for AArch64.
const SYS_RENAMEAT: libc::c_long = if cfg!(target_arch = "aarch64") { 38 } else { 264 };

/// Offsets in `struct seccomp_data`.
const NUMBER: u32 = 0;
const ADDRESS_LOW: u32 = 8;
const ADDRESS_HIGH: u32 = 12;

unsafe extern "C" {
    static __executable_start: u8;
    static _etext: u8;
}

/// Installs the filter for this thread, if the kernel allows it. `qemu-user` does not.
pub(crate) fn deny_raw_sockets() {
    let allow = statement(BPF_RET, libc::SECCOMP_RET_ALLOW);
    let deny = statement(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32);
    let trap = statement(BPF_RET, libc::SECCOMP_RET_TRAP);
    super::paths::handle_raw_renames();
    let mut program = vec![load(NUMBER)];
    for (number, action) in [
        (libc::SYS_socket, deny),
        (libc::SYS_io_uring_setup, deny),
        (SYS_RENAMEAT, trap),
        (libc::SYS_renameat2, trap),
    ] {
        let mut rule = if_below((&raw const __executable_start).addr(), allow).to_vec();
        rule.extend(if_below((&raw const _etext).addr(), action));
        rule.push(allow);
        program.push(jump(BPF_JEQ, number as u32, 0, rule.len() as u8));
        program.extend(rule);
    }
    program.push(allow);
    let filter = libc::sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() };
    // SAFETY: the filter is valid during the call.
    unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize);
        let mode = libc::SECCOMP_SET_MODE_FILTER as usize;
        libc::syscall(
            libc::SYS_seccomp,
            mode,
            libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW,
            &raw const filter,
        );
    }
}

/// Executes `action` if the instruction pointer is below `limit`. BPF compares only 32 bits at once.
fn if_below(limit: usize, action: sock_filter) -> [sock_filter; 6] {
    let high = (limit >> 32) as u32;
    [
        load(ADDRESS_HIGH),
        jump(BPF_JGT, high, 4, 0),
        jump(BPF_JEQ, high, 0, 2),
        load(ADDRESS_LOW),
        jump(BPF_JGE, limit as u32, 1, 0),
        action,
    ]
}

fn load(offset: u32) -> sock_filter {
    statement(BPF_LD | BPF_W | BPF_ABS, offset)
}

fn jump(comparison: u32, value: u32, skip_if_true: u8, skip_if_false: u8) -> sock_filter {
    sock_filter { jt: skip_if_true, jf: skip_if_false, ..statement(BPF_JMP | comparison, value) }
}

fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: 0, k }
}
