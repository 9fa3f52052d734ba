//! Tests that a node notifies systemd when it is ready and when it is stopping. It reports that it is ready even if
//! there is no leader.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use harness::http;
use harness::node::Node;
use harness::process::{OnHarnessExit, Process, Signal, pushrail_binary};

use crate::test_env::WAIT_TIMEOUT;

#[tokio::test(flavor = "multi_thread")]
async fn notifies_ready_and_stopping_without_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::new(1, directory.path(), &[]);
    let path = directory.path().join("notify").display().to_string();
    for (name, address) in [
        (path.clone(), SocketAddr::from_pathname(&path)),
        (format!("@{path}"), SocketAddr::from_abstract_name(&path)),
    ] {
        let socket = UnixDatagram::bind_addr(&address.unwrap()).unwrap();
        socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let next = || {
            let mut message = [0; 64];
            let length = socket.recv(&mut message).unwrap();
            message[..length].to_vec()
        };
        let environment = [("NOTIFY_SOCKET".to_owned(), name)];

        let mut process = Process::spawn_with_env(
            &environment,
            &pushrail_binary(),
            &node.args(),
            OnHarnessExit::Kill,
            &node.log_path(),
        )
        .unwrap();

        assert_eq!(next(), b"READY=1");
        assert_eq!(http::get(node.http_address(), "/healthz").await.unwrap().0, 200);
        process.signal(Signal::Term);
        assert_eq!(next(), b"STOPPING=1");
        assert!(process.wait_for_exit(WAIT_TIMEOUT).await.unwrap().success());
    }
}
