"""A Google service account, and the check of its tokens. Emulators of Google's services accept any token or none, so a
`Front` calls `Account.refuses` before it forwards a request.

An endpoint other than Google's receives a token that the account has signed for that endpoint
(<https://google.aip.dev/auth/4111>), and Google's library verifies it here. This file is not named `google`, because
that would hide the library.
"""

import json

import google.auth.jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from google.auth.exceptions import GoogleAuthError

from receiver import Answer, Request

EMAIL = "pushrail@acme-prod.iam.gserviceaccount.com"


class Account:
    """A service account with one key at a time."""

    def __init__(self) -> None:
        self.renew()

    def renew(self) -> None:
        """Replaces the key."""
        key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
        self._private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
        self._public = key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)

    def key_file(self) -> dict[str, str]:
        """The key file in Google's format, which is a destination's credential."""
        return {
            "type": "service_account",
            "project_id": "acme-prod",
            "private_key_id": "4f0c",
            "private_key": self._private,
            "client_email": EMAIL,
            "client_id": "1042",
            "auth_uri": "https://accounts.google.com/o/oauth2/auth",
            "token_uri": "https://oauth2.googleapis.com/token",
            "auth_provider_x509_cert_url": "https://www.googleapis.com/oauth2/v1/certs",
            "client_x509_cert_url": "https://www.googleapis.com/robot/v1/metadata/x509/pushrail",
            "universe_domain": "googleapis.com",
        }

    def refuses(self, request: Request) -> Answer | None:
        """Returns a 401 response if the request lacks a valid token of this account for the service, or else `None`."""
        scheme, _, token = request.headers.get("authorization", "").partition(" ")
        service = f"http://{request.headers.get('host')}/"
        try:
            claims = google.auth.jwt.decode(token, self._public, audience=service)
        except (GoogleAuthError, ValueError) as error:
            return refusal(401, "authError", f"Invalid Credentials: {error}")
        if scheme != "Bearer" or claims["iss"] != EMAIL or claims["sub"] != EMAIL:
            return refusal(401, "authError", "Invalid Credentials")
        return None


def refusal(status: int, reason: str, message: str) -> Answer:
    """An error in the format of Google's JSON APIs."""
    error = {"message": message, "domain": "global", "reason": reason}
    body = {"error": {"code": status, "message": message, "errors": [error]}}
    return Answer(status, json.dumps(body).encode(), {"content-type": "application/json; charset=UTF-8"})
