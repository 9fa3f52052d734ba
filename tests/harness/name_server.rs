//! A DNS server that never responds for some names, and the private network in which the system resolver uses it.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::{env, fs, thread};

use tokio::net::UdpSocket;

/// The variable that is set for a test that runs in its private network.
const INSIDE: &str = "TEST_IN_PRIVATE_NETWORK";
const HEADER_BYTES: usize = 12;

/// Runs the current test again, in its own network and mount namespaces, and calls `test` there.
///
/// # Panics
/// If the test fails, or user namespaces are not permitted.
pub fn run_in_private_network(test: impl FnOnce()) {
    if env::var_os(INSIDE).is_some() {
        return test();
    }
    let directory = tempfile::tempdir().unwrap();
    // A lookup outlasts a node's connect timeout of 5 s.
    let resolver = "nameserver 127.0.0.1\nsearch .\noptions timeout:6 attempts:1\n";
    fs::write(directory.path().join("resolv.conf"), resolver).unwrap();
    fs::write(
        directory.path().join("nsswitch.conf"),
        "passwd: files\nhosts: files dns\n",
    )
    .unwrap();
    let script = r#"PATH=$PATH:/usr/sbin:/sbin
        ip link set lo up
        for file in resolv.conf nsswitch.conf; do mount --bind "$0/$file" "/etc/$file"; done
        exec "$@""#;
    // The user is not root, because PostgreSQL refuses to run as root.
    let status = Command::new("unshare")
        .args([
            "--map-user=65534",
            "--map-group=65534",
            "--keep-caps",
            "--mount",
            "--net",
        ])
        .args(["sh", "-ec", script])
        .arg(directory.path())
        .arg(env::current_exe().unwrap())
        .args(["--exact", "--nocapture", thread::current().name().unwrap()])
        .env(INSIDE, "1")
        .status();
    assert!(
        status.unwrap().success(),
        "the test failed in its private network"
    );
}

/// The private network's DNS server. It ignores names with the label `dead`, and resolves all others to 127.0.0.1.
pub struct NameServer {
    ignored: Arc<Mutex<BTreeSet<Vec<u8>>>>,
}

impl NameServer {
    /// Starts the server, which runs until the runtime stops.
    pub async fn start() -> Self {
        let socket = UdpSocket::bind("127.0.0.1:53").await.unwrap();
        let ignored = Arc::new(Mutex::new(BTreeSet::new()));
        let names = Arc::clone(&ignored);
        tokio::spawn(async move {
            let mut buffer = [0; 512];
            while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
                // A query is a header, a name, and two bytes each for the type and the class.
                let name = &buffer[HEADER_BYTES..length - 4];
                if name.windows(5).any(|label| label == b"\x04dead") {
                    names.lock().unwrap().insert(name.to_vec());
                } else {
                    socket
                        .send_to(&build_response(&buffer[..length]), client)
                        .await
                        .unwrap();
                }
            }
        });
        Self { ignored }
    }

    /// Returns the number of distinct names whose queries were ignored.
    pub fn ignored_names(&self) -> usize {
        self.ignored.lock().unwrap().len()
    }
}

/// Builds a response (RFC 1035, section 4.1) with one record for a query of type A, and none for other types.
fn build_response(query: &[u8]) -> Vec<u8> {
    let mut response = query.to_vec();
    response[2..4].copy_from_slice(&[0x81, 0x80]);
    if query.ends_with(&[0, 1, 0, 1]) {
        response[7] = 1;
        response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1]);
    }
    response
}
