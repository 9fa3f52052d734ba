"""Common paths, and helpers that run a command, wait for a condition and report a step."""

import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

HERE = Path(__file__).parent
DEPLOY = HERE.parent.parent / "deploy"
CACHE = Path(os.environ["DEPLOY_CACHE"])
# This directory is in memory, and visible only to this run.
SCRATCH = CACHE / "scratch"
# The timeout of every operation, in seconds. The timeout is long because a busy machine can be slow.
PATIENCE = int(os.environ.get("DEPLOY_PATIENCE", "180"))


class Failed(Exception):
    """A command or a call failed. The message names it and includes its output."""

    def __str__(self) -> str:
        return "\n".join(self.args)


def run(*command: str | Path, text: str = "") -> str:
    """Runs a command with this input, and returns its output."""
    try:
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=PATIENCE)
    except subprocess.TimeoutExpired as late:
        raise TimeoutError(f"{command[-1]}\n{(late.stderr or b'')[-3000:].decode(errors='replace')}") from None
    if done.returncode != 0:
        raise Failed(" ".join(map(str, command)), f"exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def fails(action: Callable[[], object]) -> str:
    """Runs a command that must fail, and returns its error."""
    try:
        output = action()
    except Failed as failure:
        return failure.args[1]
    raise AssertionError(f"this had to fail: {output}")


def eventually(what: str, condition: Callable[[], object]) -> None:
    """Waits until the condition is true and raises no exception."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            if seen := condition():
                return
        except (Failed, OSError) as error:
            seen = error
        assert time.monotonic() < end, f"{what}: not within {PATIENCE} s; last saw {seen}"
        time.sleep(0.2)


@contextmanager
def step(name: str) -> Iterator[None]:
    """Prints whether the enclosed block passed."""
    began, mark = time.monotonic(), "✗"
    try:
        yield
        mark = "✓"
    finally:
        print(f"{mark} {name}  {time.monotonic() - began:.0f} s")


class Page:
    """The blocks of commands in a Markdown file, by their heading."""

    def __init__(self, path: Path) -> None:
        sections = (part.partition("\n") for part in re.split(r"^##+ ", path.read_text(), flags=re.M))
        self.blocks = {title: re.findall(r"```sh\n(.*?)```", text, re.S) for title, _, text in sections}
        self.untested = {(title, n) for title, blocks in self.blocks.items() for n in range(len(blocks))}

    def block(self, title: str, number: int = 0) -> str:
        self.untested.discard((title, number))
        return self.blocks[title][number]
