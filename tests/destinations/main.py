"""Checks destinations against real servers, and prints a matrix: a row for each type, a column for each check."""

import argparse
import importlib
import json
import os
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from checks import CHECKS
from product import Failed, Product, started
from target import Missing, Named, NotHere, Target

TYPES = [
    "webhook", "cloudevents",
    "bigquery", "snowflake", "clickhouse",
    "kafka", "sqs", "rabbitmq", "nats",
    "s3", "gcs", "azure_blob",
    "postgres", "mysql", "mongodb",
    "segment", "mixpanel", "amplitude",
]  # fmt: skip


def start(kind: str, stack: ExitStack, cache: Path) -> Target:
    """The target of a type."""
    module = importlib.import_module(f"targets.{kind}")
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    folder.chmod(0o755)
    target: Target = module.Server(folder, cache)
    stack.callback(target.stop)
    return target


def row(product: Product, target: Target, kind: str, only: str) -> dict[str, str]:
    """What each check says."""
    said: dict[str, str] = {}
    for name, check in CHECKS.items():
        if only and only not in name:
            continue
        began = time.monotonic()
        try:
            check(product, target)
            said[name] = "ok"
        except NotHere:
            said[name] = "n/a"
        except Missing as why:
            said[name] = "skipped"
            print(f"{kind}, {name}: skipped: {why}", file=sys.stderr)
        except Failed as failed:
            said[name] = "FAILED"
            print(f"{kind}, {name}: {failed}", file=sys.stderr)
        if os.environ.get("VERBOSE"):
            print(f"{kind}, {name}: {said[name]} after {time.monotonic() - began:.1f} s", file=sys.stderr)
    return said


def show(rows: dict[str, dict[str, str]]) -> None:
    """Prints the matrix."""
    names = [name for name in CHECKS if any(name in row for row in rows.values())]
    widths = {name: max(len(name), 6) for name in names}
    print(" " * 12 + "  ".join(name.ljust(widths[name]) for name in names))
    for kind, said in rows.items():
        print(kind.ljust(12) + "  ".join(said.get(name, "skipped").ljust(widths[name]) for name in names))


def main() -> int:
    """Ends with 1 where a check failed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("types", nargs="*", metavar="TYPE", help="all where none is named")
    parser.add_argument("--all", action="store_true", help="fail if a type or a check is skipped")
    parser.add_argument("--check", default="", help="only checks whose names have this in them")
    parser.add_argument("--settings", type=Path, help="JSON object: check this server, which is yours")
    parser.add_argument("--credential-file", type=Path, help="JSON object: what proves you there")
    args = parser.parse_args()
    unknown = set(args.types) - set(TYPES)
    if unknown:
        parser.error(f"unknown types: {', '.join(sorted(unknown))}; known: {', '.join(TYPES)}")
    if args.settings and len(args.types) != 1:
        parser.error("--settings goes with one type")
    cache = Path(os.environ["DESTINATIONS_CACHE"])
    rows: dict[str, dict[str, str]] = {}
    missing = 0
    with started(os.environ["PUSHRAIL"]) as product:
        for kind in args.types or TYPES:
            with ExitStack() as stack:
                if args.settings:
                    credential = json.loads(args.credential_file.read_text()) if args.credential_file else {}
                    target: Target = Named(kind, json.loads(args.settings.read_text()), credential)
                    rows[kind] = row(product, target, kind, args.check)
                    continue
                try:
                    target = start(kind, stack, cache)
                except Missing as why:
                    missing += 1
                    rows[kind] = {}
                    print(f"{kind}: skipped: {why}", file=sys.stderr)
                    continue
                rows[kind] = row(product, target, kind, args.check)
    show(rows)
    missing += sum(said == "skipped" for row in rows.values() for said in row.values())
    failed = sum(said == "FAILED" for row in rows.values() for said in row.values())
    return int(failed > 0 or (args.all and missing > 0))


if __name__ == "__main__":
    sys.exit(main())
