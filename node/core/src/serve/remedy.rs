//! Suggests a fix when a node cannot start. The suggestion adds to the error message, which already says what was
//! attempted and what went wrong.

use std::io::{self, ErrorKind};

use pushrail_raft::error::StartError;

use crate::serve::ServeError;

/// Returns the advice for an error.
pub(super) fn suggest_fix(error: &ServeError) -> String {
    match error {
        ServeError::Listen { key, source, .. } => listen_error_advice(key, source),
        ServeError::Replica(StartError::Listen { source, .. }) => listen_error_advice("peer_listen", source),
        ServeError::Replica(StartError::Directory { source, .. })
            if source.kind() == ErrorKind::PermissionDenied =>
        {
            "give the node's user write access to data_dir, or choose a directory that the user owns".to_owned()
        }
        ServeError::Replica(StartError::Directory { source, .. }) if is_disk_error(source) => DISK_ADVICE.to_owned(),
        ServeError::Replica(StartError::Directory { .. } | StartError::Rejected { .. }) => {
            "set data_dir to an empty directory if this is a new node, or to the node's previous directory if \
             it is an existing node"
                .to_owned()
        }
        ServeError::Replica(StartError::Damaged { .. }) => {
            "follow the recovery steps in the error message; data_dir was not changed, and the other nodes are \
             not affected".to_owned()
        }
        ServeError::Replica(StartError::Removed { .. }) => {
            "start with a new node_id and an empty data_dir; the old directory is no longer needed".to_owned()
        }
        ServeError::Replica(StartError::Version { .. }) => {
            "run the version of Pushrail that the error asks for; data_dir is intact and was not changed".to_owned()
        }
        ServeError::Replica(StartError::State(_) | StartError::Log(_)) => DISK_ADVICE.to_owned(),
        ServeError::Replica(StartError::Setting(_)) => {
            "fix the setting, then run `pushrail config check` with the same flags".to_owned()
        }
        ServeError::Replica(StartError::Core(_)) => {
            "see the preceding log lines for the cause".to_owned()
        }
        ServeError::SingleNode(error) => error.suggested_fix().to_owned(),
        ServeError::Keyring(_) => {
            "set credentials.keys_file to a file that the node's user can read and that has one ID:KEY per line"
                .to_owned()
        }
        ServeError::Certificates(_) => {
            "check that the files in the [tls] section are valid and that the node's user can read them; `pushrail \
             certs` can generate certificates"
                .to_owned()
        }
        ServeError::Egress(_) | ServeError::Email(_) | ServeError::SignOn(_) => {
            "check that the file named in the error is valid and that the node's user can read it".to_owned()
        }
        ServeError::Net(_) => {
            "check delivery.allowed_networks, delivery.refused_networks and egress.ca_file; `pushrail config print` \
             shows their values"
                .to_owned()
        }
        ServeError::Delivery(_) => {
            "check that this machine has enough memory, threads and open files (`ulimit -a`)".to_owned()
        }
    }
}

const DISK_ADVICE: &str = "check whether the disk is full or failing; do not delete anything from data_dir";

/// Whether the disk is at fault, so that another directory would not help.
fn is_disk_error(error: &io::Error) -> bool {
    !matches!(
        error.kind(),
        ErrorKind::NotFound | ErrorKind::AlreadyExists | ErrorKind::NotADirectory | ErrorKind::IsADirectory
    )
}

fn listen_error_advice(key: &str, source: &io::Error) -> String {
    let kind = source.kind();
    if kind == ErrorKind::AddrInUse {
        format!(
            "another process is using this address, possibly another instance of this node; stop that process, \
             or change {key}"
        )
    } else if kind == ErrorKind::AddrNotAvailable {
        format!("this address does not belong to this machine; set {key} to a local address")
    } else if kind == ErrorKind::PermissionDenied {
        format!("set {key} to a port above 1023, or allow the process to bind privileged ports")
    } else {
        format!("set {key} to an address of this machine and a free port")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_error_names_config_key() {
        let advice_for = |kind: ErrorKind| {
            suggest_fix(&ServeError::Listen {
                key: "http_listen",
                address: ([127, 0, 0, 1], 7402).into(),
                source: kind.into(),
            })
        };

        assert!(advice_for(ErrorKind::AddrInUse).contains("change http_listen"));
        assert!(advice_for(ErrorKind::AddrNotAvailable).contains("set http_listen to a local address"));
        assert!(advice_for(ErrorKind::PermissionDenied).contains("1023"));
    }

    #[test]
    fn full_disk_advice_omits_empty_directory() {
        let advice_for = |kind: ErrorKind| {
            suggest_fix(&ServeError::Replica(StartError::Directory {
                path: "/data".into(),
                source: kind.into(),
            }))
        };

        assert_eq!(advice_for(ErrorKind::StorageFull), DISK_ADVICE);
        assert!(advice_for(ErrorKind::PermissionDenied).contains("write access"));
        assert!(advice_for(ErrorKind::NotADirectory).contains("set data_dir"));
    }
}
