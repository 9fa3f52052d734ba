//! Confines the child process, to limit the damage if a script takes control of the JavaScript engine.
//!
//! Invariant: once confined, the process can only compute, read requests and write replies.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::os::fd::RawFd;

use rustix::process::{DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit};
use seccompiler::SeccompCmpOp::{self, Eq, MaskedEq};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule,
};

use super::limits::PROCESS_BYTES_MAX;

/// These system calls are allowed with any arguments. All exist on both x86_64 and aarch64.
const ALLOWED: &[libc::c_long] = &[
    libc::SYS_brk,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_futex,
    libc::SYS_clock_gettime,
    libc::SYS_gettimeofday,
    libc::SYS_clock_nanosleep,
    libc::SYS_nanosleep,
    libc::SYS_restart_syscall,
    libc::SYS_getrandom,
    // Rust's SIGSEGV handler restores the default action and then returns, which needs these two calls. Without them, a
    // crashing process would loop instead of exiting.
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigreturn,
    libc::SYS_exit,
    libc::SYS_exit_group,
];

/// Permanently confines all threads of this process. They can read only standard input and write only to `replies`.
pub(crate) fn confine_process(replies: RawFd) -> Result<(), Box<dyn Error>> {
    // Ask the kernel to kill this child, and not the node, when memory runs out. Ignore a failure, because some
    // containers do not allow this setting.
    drop(fs::write("/proc/self/oom_score_adj", "1000"));
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    for (resource, limit) in [
        (Resource::Core, 0),
        (Resource::Fsize, 0),
        (Resource::Nofile, 0),
        (Resource::Nproc, 0),
        (Resource::Data, PROCESS_BYTES_MAX),
    ] {
        let limit = Some(limit.min(getrlimit(resource).maximum.unwrap_or(u64::MAX)));
        setrlimit(
            resource,
            Rlimit {
                current: limit,
                maximum: limit,
            },
        )?;
    }
    seccompiler::apply_filter_all_threads(&build_seccomp_filter(replies)?)?;
    match fs::metadata("/") {
        Ok(_) => Err("the seccomp filter was installed but does not block file access".into()),
        Err(_) => Ok(()),
    }
}

fn build_seccomp_filter(replies: RawFd) -> Result<BpfProgram, seccompiler::BackendError> {
    let bits = |value: i32| u64::from(value.cast_unsigned());
    let argument = |index, operator: SeccompCmpOp, value| {
        SeccompCondition::new(index, SeccompCmpArgLen::Dword, operator, bits(value))
    };
    let not_executable = argument(2, MaskedEq(bits(libc::PROT_EXEC)), 0)?;
    // Allow only private, anonymous mappings. A file mapping would let the process read a file through an inherited
    // descriptor. Shared or stack-like mappings would not count towards the memory limit.
    let kinds = libc::MAP_ANONYMOUS | libc::MAP_SHARED | libc::MAP_GROWSDOWN;
    let private_memory = argument(3, MaskedEq(bits(kinds)), libc::MAP_ANONYMOUS)?;
    let mut rules: BTreeMap<_, _> = ALLOWED.iter().map(|&call| (call, Vec::new())).collect();
    for (call, conditions) in [
        (libc::SYS_read, vec![argument(0, Eq, libc::STDIN_FILENO)?]),
        (libc::SYS_write, vec![argument(0, Eq, replies)?]),
        (libc::SYS_mmap, vec![not_executable.clone(), private_memory]),
        (libc::SYS_mprotect, vec![not_executable]),
        (libc::SYS_madvise, vec![argument(2, Eq, libc::MADV_DONTNEED)?]),
    ] {
        rules.insert(call, vec![SeccompRule::new(conditions)?]);
    }
    // All other system calls fail with `EPERM` instead of killing the process. This is needed because the C library
    // tries to open time zone files, and falls back to UTC if that fails.
    let deny = SeccompAction::Errno(libc::EPERM.cast_unsigned());
    SeccompFilter::new(
        rules,
        deny,
        SeccompAction::Allow,
        std::env::consts::ARCH.try_into()?,
    )?
    .try_into()
}
