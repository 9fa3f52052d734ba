//! Tests the demo's program from the outside.

use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;

use crate::terminal::assert_contains;

#[test]
fn receiver_fails_when_port_is_in_use() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port().to_string();

    let output = Command::new(env!("CARGO_BIN_EXE_pushrail-demo"))
        .args(["receive", &port])
        .output()
        .unwrap();

    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert_contains(
        &String::from_utf8_lossy(&output.stdout),
        &format!("cannot listen on 127.0.0.1:{port}: Address already in use"),
    );
}
