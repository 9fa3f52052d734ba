//! Explains TLS failures in plain words. They are recognized by rustls's messages, because drivers and their child
//! processes pass on only text. The functions are pure.

use crate::net::client_certificate::alerts::CLOSED_AFTER_HANDSHAKE;

pub(super) const LATE_CLIENT_CERTIFICATE: &str = "the server probably asks for a client certificate after the TLS handshake, which Pushrail does not support; \
     require the certificate for the whole host instead of one path, and set `client_certificate` in the credential";

const SUPPORTED: &str = "enable TLS 1.3, or TLS 1.2 with ECDHE and AES-GCM or ChaCha20, with the curve X25519, P-256 or P-384, and use a \
     certificate with an RSA, P-256, P-384 or Ed25519 key. CBC ciphers, DHE, RSA key exchange, P-521 and RSA-PSS keys \
     are not supported";

/// Parts of error messages, and the advice for a message that contains any of them. The first matching row applies.
const ADVICE: &[(&[&str], &[&str])] = &[
    (
        &["certificate: UnknownIssuer"],
        &[
            "the server's certificate is not from a trusted authority, or its chain is incomplete; make the server send \
           its intermediate certificates (the full chain), or put a private authority's or self-signed certificate in \
           `ca_certificate`",
        ],
    ),
    (
        &["CaUsedAsEndEntity"],
        &[
            "the server's certificate is self-signed or marked as an authority; put that certificate in `ca_certificate`",
        ],
    ),
    (
        &["UnsupportedSignatureAlgorithm"],
        &[
            "a certificate in the server's chain is signed with an unsupported algorithm, such as ECDSA with SHA-512, \
           P-521, SHA-1 or most variants of RSA-PSS; reissue it with SHA-256 or SHA-384 and an RSA, P-256 or P-384 key, \
           without PSS padding, or put the server's own certificate in `ca_certificate`",
        ],
    ),
    (
        &["UnsupportedCertVersion"],
        &[
            "the server's certificate is not in X.509 version 3; reissue it with the host name in `subjectAltName`",
        ],
    ),
    (
        &["not valid for any names"],
        &[
            "the server's certificate has no `subjectAltName`; reissue it with the host name in that extension, or put \
           the server's own certificate in `ca_certificate`",
        ],
    ),
    (
        &["not valid for name"],
        &[
            "the server's certificate is for another host; use one of its names, or reissue it with this host in \
           `subjectAltName`",
        ],
    ),
    (
        &["certificate expired", "certificate not valid yet"],
        &[
            "a certificate in the server's chain has expired or is not valid yet; install a current certificate",
        ],
    ),
    (
        &["certificate: Expired"],
        &[
            "a certificate in the server's chain ends before it starts; reissue it with correct validity dates",
        ],
    ),
    (
        &["certificate: BadSignature"],
        &[
            "the server's signature cannot be verified; use RSA keys of 2,048 to 8,192 bits, and check that \
           `ca_certificate` has the authority's current certificate",
        ],
    ),
    (
        &["invalid peer certificate"],
        &[
            "a certificate in the server's chain is malformed or not meant for this use; reissue it with the usage \
           `serverAuth` and no unusual critical extensions, from an authority that has `CA:TRUE` and may sign this name",
        ],
    ),
    (
        &["InvalidContentType"],
        &[
            "the server does not use TLS on this port; use its TLS port, or connect without TLS, as with http://",
        ],
    ),
    (
        &["alert: UnrecognisedName", "alert: InternalError at the start"],
        &[
            "the server probably has no certificate for this host name; use a name that it serves, or add this one to it",
        ],
    ),
    (
        &["alert: NoApplicationProtocol"],
        &[
            "the server accepts none of the offered protocols (ALPN); check the port, or enable HTTP/1.1 on the server",
        ],
    ),
    (
        &["HandshakeFailure after the handshake"],
        &[LATE_CLIENT_CERTIFICATE],
    ),
    (
        &[
            "HandshakeFailure at the start",
            "alert: ProtocolVersion",
            "alert: InsufficientSecurity",
            "peer is incompatible",
        ],
        &[
            "the server and Pushrail have no TLS version, cipher or key type in common; on the server,",
            SUPPORTED,
        ],
    ),
    (
        &["alert: HandshakeFailure"],
        &[
            "the server ended the TLS handshake without a reason. It may require a client certificate; if so, set \
             `client_certificate` to one that it accepts. Otherwise,",
            SUPPORTED,
        ],
    ),
    (
        &["at the start of the handshake", "peer misbehaved"],
        &[
            "the server did not complete the TLS handshake; check that it is running and uses TLS on this port. If it does,",
            SUPPORTED,
        ],
    ),
    (
        &[CLOSED_AFTER_HANDSHAKE],
        &["the server may require a client certificate"],
    ),
];

/// Returns the reason and the remedy for the TLS failure that `detail` describes.
pub(super) fn advise(detail: &str) -> Option<String> {
    let row = ADVICE
        .iter()
        .find(|(signs, _)| signs.iter().any(|sign| detail.contains(sign)));
    row.map(|(_, sentences)| sentences.join(" "))
}

/// Removes the encoded algorithm identifiers that rustls appends to some errors.
pub(super) fn without_byte_dump(detail: &str) -> &str {
    detail
        .split_once("Context {")
        .map_or(detail, |(before, _)| before)
}
