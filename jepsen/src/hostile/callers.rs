//! Requests that no client library would send, as raw bytes.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The bytes with which a client starts an HTTP/2 connection: the preface and an empty SETTINGS frame.
pub const HTTP2_START: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Returns four things that a client can send before it stalls: nothing, half an HTTP/1.1 header, half an HTTP/2
/// header, and the start of a TLS handshake.
pub fn partial_requests() -> [Vec<u8>; 4] {
    [
        Vec::new(),
        b"GET /healthz HTTP/1.1\r\nhost: loc".to_vec(),
        [HTTP2_START, b"\0\0\x40\x01\x04\0\0\0\x01\x83"].concat(),
        b"\x16\x03\x01\x02\x00\x01".to_vec(),
    ]
}

/// Builds an HTTP request with this body and a `content-length` of `length`, which may differ from the body's real
/// length. Each header in `headers` must end with CRLF.
pub fn raw_request(target: &str, headers: &str, length: usize, body: &[u8]) -> Vec<u8> {
    let head = format!("{target} HTTP/1.1\r\nhost: localhost\r\n{headers}content-length: {length}\r\n\r\n");
    [head.as_bytes(), body].concat()
}

/// Returns complete requests that are cheap to send and would be expensive to process.
pub fn expensive_requests(tenant: &str) -> [Vec<u8>; 3] {
    let post =
        |path: &str, body: String| raw_request(&format!("POST {path}"), "", body.len(), body.as_bytes());
    let attributes: Vec<String> = (0..100_000).map(|name| format!(r#""!{name}":"""#)).collect();
    let event = format!(
        r#"{{"type":"a","data":0,"attributes":{{{}}}}}"#,
        attributes.join(",")
    );
    let objects = format!(r#"{{"a":[{}0]}}"#, r#"{"":0},"#.repeat(200_000));
    [
        raw_request(&format!("GET /v1/kinds?{}=1", ".".repeat(16_000)), "", 0, b""),
        post(&format!("/v1/tenants/{tenant}/events:batch"), event),
        post("/v1/events:publish", objects),
    ]
}

/// Connects and sends these bytes.
pub async fn connect_and_send(address: SocketAddr, bytes: &[u8]) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(bytes).await?;
    Ok(stream)
}

/// Reads the status line and headers of a response. Returns the status code and a lowercase copy of the text.
pub async fn read_response_head(stream: &mut TcpStream) -> io::Result<(u16, String)> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8_lossy(&head).to_lowercase();
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    Ok((status.ok_or(io::ErrorKind::InvalidData)?, head))
}
