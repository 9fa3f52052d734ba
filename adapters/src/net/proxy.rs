//! Tunnels all outbound connections through an egress proxy, if the node is configured with one. The node resolves and
//! checks the destination itself, and requests a tunnel to that IP address, never to a host name. The connection
//! therefore reaches the address that the guard checked. TLS is negotiated with the destination, not with the proxy.

use std::fmt;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use url::{Host, Url};

use crate::http::endpoint::check_dns_name;

/// The maximum size of the status line and headers in a proxy's response.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// The proxy's address, and this node's credentials for it.
#[derive(Clone, PartialEq, Eq)]
pub struct EgressProxy {
    host: String,
    port: u16,
    authorization: Option<String>,
}

impl fmt::Debug for EgressProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({self})")
    }
}

impl fmt::Display for EgressProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// The required format of a proxy's URL, for error messages.
pub const PROXY_FORM: &str = "http://host:port without a user name, password, path or query (credentials belong in \
     egress.proxy_credentials_file)";
/// The required format of a proxy's credentials, for error messages.
pub const CREDENTIALS_FORM: &str = "one line of the form user:password, up to 1,024 bytes";

impl EgressProxy {
    /// Parses `http://host:port`. Returns `None` if the text does not match [`PROXY_FORM`].
    pub fn parse(text: &str) -> Option<Self> {
        let url = Url::parse(text).ok()?;
        let bare = url.username().is_empty()
            && url.password().is_none()
            && matches!(url.path(), "" | "/")
            && url.query().is_none()
            && url.fragment().is_none();
        if url.scheme() != "http" || !bare {
            return None;
        }
        let host = match url.host()? {
            Host::Domain(name) => check_dns_name(name).ok().map(|()| name.to_owned())?,
            Host::Ipv4(address) => address.to_string(),
            Host::Ipv6(address) => format!("[{address}]"),
        };
        let port = url.port_or_known_default().filter(|port| *port != 0)?;
        Some(Self {
            host,
            port,
            authorization: None,
        })
    }

    /// Adds the user name and password from the contents of their file. Returns `None` if the text does not match
    /// [`CREDENTIALS_FORM`].
    #[must_use]
    pub fn with_credentials(mut self, text: &str) -> Option<Self> {
        let line = text.trim_end_matches(['\r', '\n']);
        let is_valid = (3..=1024).contains(&line.len())
            && !line.chars().any(char::is_control)
            && line.split_once(':').is_some_and(|(user, _)| !user.is_empty());
        if !is_valid {
            return None;
        }
        self.authorization = Some(format!("Basic {}", STANDARD.encode(line)));
        Some(self)
    }

    pub(crate) fn host_and_port(&self) -> (&str, u16) {
        (self.host.trim_matches(['[', ']']), self.port)
    }

    /// Requests a tunnel to this address. On success, the stream is connected to the destination.
    pub(crate) async fn open_tunnel(
        &self,
        stream: &mut TcpStream,
        to: SocketAddr,
    ) -> Result<(), TunnelError> {
        let mut request = format!("CONNECT {to} HTTP/1.1\r\nhost: {to}\r\n");
        if let Some(authorization) = &self.authorization {
            request.push_str(&format!("proxy-authorization: {authorization}\r\n"));
        }
        request.push_str("\r\n");
        stream.write_all(request.as_bytes()).await?;
        let head = read_response_head(stream).await?;
        match parse_status(&head) {
            Some(200..=299) => Ok(()),
            Some(status) => Err(TunnelError::Rejected { status, to }),
            None => Err(TunnelError::NotHttp),
        }
    }
}

/// Why a tunnel could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TunnelError {
    /// The connection to the proxy broke.
    #[error("the connection to the proxy failed: {0}")]
    Broken(#[from] std::io::Error),
    /// The proxy rejected the request.
    #[error("the proxy refused to open a tunnel to {to}: it responded with {status} to CONNECT")]
    Rejected { status: u16, to: SocketAddr },
    /// The proxy did not respond in time.
    #[error("timed out waiting for the proxy to open a tunnel to {to}")]
    TimedOut { to: SocketAddr },
    /// The proxy's response is not HTTP.
    #[error("the server at the proxy's address did not respond with HTTP")]
    NotHttp,
}

/// Reads the response up to the empty line. It reads no further, because the following bytes come from the destination.
async fn read_response_head(stream: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>, TunnelError> {
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") {
        if head.len() >= HEAD_BYTES_MAX {
            return Err(TunnelError::NotHttp);
        }
        stream.read_exact(&mut byte).await?;
        head.extend_from_slice(&byte);
    }
    Ok(head)
}

fn parse_status(head: &[u8]) -> Option<u16> {
    let line = std::str::from_utf8(head.split(|byte| *byte == b'\r').next()?).ok()?;
    let mut words = line.split(' ');
    words.next().filter(|version| version.starts_with("HTTP/1."))?;
    words.next()?.parse().ok()
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_must_be_plain_http_url() {
        for (good, shown) in [
            ("http://proxy.internal:3128", "proxy.internal:3128"),
            ("http://10.0.0.1:3128/", "10.0.0.1:3128"),
            ("http://[fd00::1]:8080", "[fd00::1]:8080"),
            ("http://proxy.internal", "proxy.internal:80"),
        ] {
            assert_eq!(EgressProxy::parse(good).unwrap().to_string(), shown);
        }
        for invalid in [
            "",
            "proxy.internal:3128",
            "https://proxy.internal:3128",
            "socks5://proxy.internal:1080",
            "http://user:hunter2@proxy.internal:3128",
            "http://proxy.internal:3128/path",
            "http://proxy.internal:3128/?a=b",
            "http://proxy.internal:0",
            "http://${PROXY_HOST}:3128",
        ] {
            assert_eq!(EgressProxy::parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn credentials_are_one_line_and_hidden() {
        let proxy = || EgressProxy::parse("http://proxy.internal:3128").unwrap();
        let with = proxy().with_credentials("node:hunter2\n").unwrap();

        assert_eq!(with.authorization.as_deref(), Some("Basic bm9kZTpodW50ZXIy"));
        assert_eq!(format!("{with:?}"), "Proxy(proxy.internal:3128)");
        for invalid in [
            "",
            "\n",
            "node",
            ":hunter2",
            "a:b\nc:d",
            "a:b\rx-evil: 1",
            &"x:".repeat(600),
        ] {
            assert_eq!(proxy().with_credentials(invalid), None, "{invalid:?}");
        }
    }
}
