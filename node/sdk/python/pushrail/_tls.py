"""Recognizes the TLS failures that last until the client or the node is reconfigured."""

import re
import ssl

# These are OpenSSL's reasons. A reset, a timeout and a server's internal error are transient, so they are not listed.
_NOT_TLS = re.compile("WRONG_VERSION_NUMBER|RECORD_LAYER_FAILURE|PACKET_LENGTH_TOO_LONG")
_REJECTED = re.compile(
    "CERTIFICATE|UNKNOWN_CA|HANDSHAKE_FAILURE|PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL|UNRECOGNIZED_NAME"
)
# The responses of nginx, Apache and Go to a plain request on a TLS port.
TLS_REQUIRED_PAGE = re.compile(
    b"HTTP request was sent to HTTPS port|plain HTTP to an SSL-enabled|HTTP request to an HTTPS server"
)
# httpx, httpcore and anyio each wrap the error once, and a custom transport may add more.
_WRAPPERS_MAX = 8


def describe_mistake(error: BaseException | None, is_connecting: bool) -> str | None:
    """Returns the cause and the remedy if the error is a TLS mistake. The node has then not read the request."""
    for _ in range(_WRAPPERS_MAX):
        if error is None or isinstance(error, ssl.SSLError):
            break
        # `__context__` is ignored, because it can be an unrelated error that the application is handling.
        error = error.__cause__ or next((one for one in error.args if isinstance(one, BaseException)), None)
    if not isinstance(error, ssl.SSLError):
        return None
    if isinstance(error, ssl.SSLCertVerificationError):
        if re.search("issuer|self.signed|signature", str(error)):
            return f"{error}; to trust a private certificate authority, set SSL_CERT_FILE or pass http_client"
        return str(error)
    if is_connecting and _NOT_TLS.search(str(error)):
        return f"{error}; if this port does not use TLS, use http://"
    return str(error) if _REJECTED.search(str(error)) else None
