//! Confines a driver process, in case a server takes control of a driver.
//!
//! Invariant: once confined, the process can compute, start threads and open TCP connections. It cannot open files,
//! start programs, listen, or use UDP or Unix sockets. The kernel does not restrict where it connects to.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use rustix::process::{DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit};
use seccompiler::SeccompCmpOp::{self, Eq, MaskedEq};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule,
};

use super::limits::RESERVED_BYTES_MAX;

/// The exit code of a child that exceeded its memory limit.
pub(super) const OUT_OF_MEMORY: i32 = 12;
/// How often the child measures its memory. It can allocate some tens of megabytes in this time.
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// These system calls are allowed with any arguments.
const ALLOWED: &[libc::c_long] = &[
    // Memory.
    libc::SYS_brk,
    libc::SYS_madvise,
    libc::SYS_mremap,
    libc::SYS_munmap,
    // Threads and signals.
    libc::SYS_exit,
    libc::SYS_exit_group,
    libc::SYS_futex,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_restart_syscall,
    libc::SYS_rseq,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sched_getaffinity,
    libc::SYS_sched_yield,
    libc::SYS_set_robust_list,
    libc::SYS_sigaltstack,
    // Time and randomness.
    libc::SYS_clock_gettime,
    libc::SYS_clock_nanosleep,
    libc::SYS_getrandom,
    libc::SYS_gettimeofday,
    libc::SYS_nanosleep,
    // Descriptors that are already open.
    libc::SYS_close,
    libc::SYS_epoll_ctl,
    libc::SYS_epoll_pwait,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_epoll_wait,
    libc::SYS_pread64,
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_write,
    libc::SYS_writev,
    // TCP.
    libc::SYS_connect,
    libc::SYS_getpeername,
    libc::SYS_getsockname,
    libc::SYS_getsockopt,
    libc::SYS_recvfrom,
    libc::SYS_sendmsg,
    libc::SYS_sendto,
    libc::SYS_setsockopt,
    libc::SYS_shutdown,
];

/// Permanently confines all threads of this process. From then on, the process exits if it uses more than
/// `memory_bytes_max`.
pub(super) fn confine_process(memory_bytes_max: u64) -> Result<(), Box<dyn Error>> {
    // Ask the kernel to kill this child rather than the node when memory runs out. Ignore a failure, because some
    // containers do not allow this setting.
    drop(fs::write("/proc/self/oom_score_adj", "1000"));
    let status = File::open("/proc/self/status")?;
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    for (resource, limit) in [
        (Resource::Core, 0),
        (Resource::Fsize, 0),
        (Resource::Data, memory_bytes_max + RESERVED_BYTES_MAX),
    ] {
        let limit = Some(limit.min(getrlimit(resource).maximum.unwrap_or(u64::MAX)));
        let both = Rlimit {
            current: limit,
            maximum: limit,
        };
        setrlimit(resource, both)?;
    }
    seccompiler::apply_filter_all_threads(&build_seccomp_filter()?)?;
    if fs::metadata("/").is_ok() {
        return Err("the seccomp filter was installed but has no effect".into());
    }
    std::thread::Builder::new().spawn(move || {
        while anonymous_resident_bytes(&status).is_none_or(|bytes| bytes <= memory_bytes_max) {
            std::thread::sleep(MEMORY_CHECK_INTERVAL);
        }
        std::process::exit(OUT_OF_MEMORY);
    })?;
    Ok(())
}

/// Returns the size of the resident memory that is not backed by a file. Returns `None` in sandboxes that do not report
/// it. Only the kernel's memory limit applies there.
fn anonymous_resident_bytes(status: &File) -> Option<u64> {
    let mut text = [0; 4096];
    let length = status.read_at(&mut text, 0).ok()?;
    let text = String::from_utf8_lossy(&text[..length]);
    let kib = text.split_once("RssAnon:")?.1.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? * 1024)
}

fn build_seccomp_filter() -> Result<BpfProgram, seccompiler::BackendError> {
    let bits = |value: i32| u64::from(value.cast_unsigned());
    let argument = |index, operator: SeccompCmpOp, value| {
        SeccompCondition::new(index, SeccompCmpArgLen::Dword, operator, bits(value))
    };
    let not_executable = argument(2, MaskedEq(bits(libc::PROT_EXEC)), 0)?;
    // Allow only private anonymous mappings, because a shared or growing mapping would evade the memory limit.
    let mappings = libc::MAP_ANONYMOUS | libc::MAP_SHARED | libc::MAP_GROWSDOWN;
    let private_memory = argument(3, MaskedEq(bits(mappings)), libc::MAP_ANONYMOUS)?;
    let socket_type = !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC);
    let tcp = |protocol| {
        Ok::<_, seccompiler::BackendError>(vec![
            argument(0, Eq, libc::AF_INET)?,
            argument(1, MaskedEq(bits(socket_type)), libc::SOCK_STREAM)?,
            argument(2, Eq, protocol)?,
        ])
    };
    let thread = argument(0, MaskedEq(bits(libc::CLONE_THREAD)), libc::CLONE_THREAD)?;
    let no_new_limit = SeccompCondition::new(2, SeccompCmpArgLen::Qword, Eq, 0)?;
    let own_process = argument(0, Eq, std::process::id().cast_signed())?;
    let mut rules: BTreeMap<_, _> = ALLOWED.iter().map(|&call| (call, Vec::new())).collect();
    for (call, conditions) in [
        (libc::SYS_mmap, vec![not_executable.clone(), private_memory]),
        (libc::SYS_mprotect, vec![not_executable]),
        (libc::SYS_socket, tcp(0)?),
        (libc::SYS_socket, tcp(libc::IPPROTO_TCP)?),
        (libc::SYS_clone, vec![thread]),
        (libc::SYS_prlimit64, vec![argument(0, Eq, 0)?, no_new_limit]),
        // Allow signals to this process's own threads, which `abort` needs.
        (libc::SYS_tgkill, vec![own_process]),
        (libc::SYS_fcntl, vec![argument(1, Eq, libc::F_GETFD)?]),
        (libc::SYS_fcntl, vec![argument(1, Eq, libc::F_GETFL)?]),
        (libc::SYS_fcntl, vec![argument(1, Eq, libc::F_DUPFD_CLOEXEC)?]),
    ] {
        rules.entry(call).or_default().push(SeccompRule::new(conditions)?);
    }
    // Reject all other system calls with `ENOSYS`. This includes `clone3`, whose arguments a seccomp filter cannot
    // read. The error makes the C library fall back to `clone`.
    let deny = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    let architecture = std::env::consts::ARCH.try_into()?;
    SeccompFilter::new(rules, deny, SeccompAction::Allow, architecture)?.try_into()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};
    use std::os::unix::net::{UnixDatagram, UnixStream};
    use std::process::Command;

    use super::*;

    #[test]
    fn seccomp_allows_only_threads_and_tcp() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        let filter = build_seccomp_filter().unwrap();
        let open_files = getrlimit(Resource::Nofile);

        // The filter applies to this thread and the threads that it starts.
        let confined = std::thread::spawn(move || {
            seccompiler::apply_filter(&filter).unwrap();
            let connected = std::thread::spawn(move || std::net::TcpStream::connect(address).map(drop));
            assert_eq!(getrlimit(Resource::Nofile), open_files);
            let rejected = [
                setrlimit(Resource::Nofile, open_files).map_err(std::io::Error::from),
                File::open("/proc/self/environ").map(drop),
                UdpSocket::bind("127.0.0.1:0").map(drop),
                UnixStream::pair().map(drop),
                UnixDatagram::unbound().map(drop),
                TcpListener::bind("127.0.0.1:0").map(drop),
                Command::new("/bin/true").status().map(drop),
            ];
            (connected.join().unwrap(), rejected)
        });

        let (connected, rejected) = confined.join().unwrap();
        connected.unwrap();
        for result in rejected {
            assert_eq!(result.unwrap_err().raw_os_error(), Some(libc::ENOSYS));
        }
    }
}
