//! Raises the open file limit. Services commonly start with a high hard limit but a low soft limit, for compatibility
//! with old programs that use `select`.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// The number of open files that a busy node needs: 1,024 for the state, plus connections to receivers, clients and
/// peers.
const OPEN_FILES_RECOMMENDED: u64 = 8192;

/// Raises the limit as far as possible, and warns if that is not enough.
pub fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        let raised = Rlimit {
            current: maximum,
            maximum,
        };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            warn!(%error, "failed to raise the open file limit");
        }
    }
    // `None` means no limit.
    let limit = getrlimit(Resource::Nofile).current;
    if let Some(limit) = limit.filter(|limit| *limit < OPEN_FILES_RECOMMENDED) {
        warn!(
            limit,
            wanted = OPEN_FILES_RECOMMENDED,
            "the open file limit is low; raise it with `ulimit -n` or systemd's LimitNOFILE; otherwise \
             connections can fail under load, and the node exits if it cannot open a data file"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raises_soft_limit_to_hard_limit() {
        let hard = getrlimit(Resource::Nofile).maximum;
        let low = Rlimit {
            current: Some(256),
            maximum: hard,
        };
        setrlimit(Resource::Nofile, low).unwrap();

        raise_limit();

        assert_eq!(getrlimit(Resource::Nofile).current, hard);
    }
}
