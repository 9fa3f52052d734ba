//! The server's side of a SOCKS 5 handshake (RFC 1928) with user name and password (RFC 1929).

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::net::stream::AsyncStream;

/// The only login that a proxy accepts.
pub(super) struct SocksCredentials {
    pub(super) user: String,
    pub(super) password: String,
}

impl SocksCredentials {
    pub(super) fn random() -> Self {
        let [user, password] = [(); 2].map(|()| URL_SAFE_NO_PAD.encode(rand::random::<[u8; 16]>()));
        Self { user, password }
    }
}

/// Returns the host and port that the client requests, or `None` if its login or its request is invalid.
pub(super) async fn accept_connect_request(
    client: &mut impl AsyncStream,
    login: &SocksCredentials,
) -> io::Result<Option<(String, u16)>> {
    let _version = client.read_u8().await?;
    let _methods = read_length_prefixed(client).await?;
    client.write_all(&[5, 2]).await?;
    let _version = client.read_u8().await?;
    let user = read_length_prefixed(client).await?;
    let password = read_length_prefixed(client).await?;
    let is_valid = user == login.user.as_bytes() && password == login.password.as_bytes();
    client.write_all(&[1, u8::from(!is_valid)]).await?;
    if !is_valid {
        return Ok(None);
    }
    let mut head = [0; 4];
    client.read_exact(&mut head).await?;
    let host = match head {
        [5, 1, _, 1] => Ipv4Addr::from(client.read_u32().await?).to_string(),
        [5, 1, _, 4] => Ipv6Addr::from(client.read_u128().await?).to_string(),
        [5, 1, _, 3] => String::from_utf8_lossy(&read_length_prefixed(client).await?).into_owned(),
        _ => return Ok(None),
    };
    Ok(Some((host, client.read_u16().await?)))
}

/// Tells the SOCKS client whether the connection to the server that it requested was established.
pub(super) async fn send_connect_reply(client: &mut impl AsyncStream, is_connected: bool) -> io::Result<()> {
    // The reply's bound address is all zeros, because drivers ignore it.
    let status = u8::from(!is_connected);
    client.write_all(&[5, status, 0, 1, 0, 0, 0, 0, 0, 0]).await
}

/// Reads a length byte and that many bytes.
async fn read_length_prefixed(client: &mut impl AsyncStream) -> io::Result<Vec<u8>> {
    let mut field = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut field).await?;
    Ok(field)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn fuzz_connect_requires_valid_credentials() {
        let login = SocksCredentials {
            user: "user".to_owned(),
            password: "secret".to_owned(),
        };
        let requested = |input: &[u8]| {
            let mut client = tokio::io::join(input, tokio::io::sink());
            accept_connect_request(&mut client, &login)
                .now_or_never()
                .unwrap()
                .ok()
                .flatten()
        };
        let targets = [&b"\x03\x02db"[..], &[1; 5], &[4; 17]];
        let samples =
            targets.map(|to| [b"\x05\x01\x02\x01\x04user\x06secret\x05\x01\0", to, b"\0\x07"].concat());
        assert_eq!(requested(&samples[0]), Some(("db".to_owned(), 7)));

        Fuzzer::new(samples).run(|input| {
            let has_login = input.windows(12).any(|part| part == b"\x04user\x06secret");
            assert!(has_login || requested(input).is_none());
            assert!(requested(input).is_none_or(|(host, _)| host.chars().count() <= 255));
        });
    }
}
