"""Reads commands from a destination type's documentation page, so that the tests run the commands that users copy."""

import re
from pathlib import Path

PAGES = Path(__file__).resolve().parents[2] / "adapters/pages"


def block(kind: str, containing: str) -> str:
    """Returns the only code block of the page that contains this text."""
    page = (PAGES / f"{kind}.md").read_text()
    blocks: list[str] = re.findall(r"^```\w*\n(.*?)^```", page, flags=re.MULTILINE | re.DOTALL)
    found = [block for block in blocks if containing in block]
    if len(found) != 1:
        raise LookupError(f"{kind}.md has {len(found)} code blocks with {containing!r}")
    return found[0]
