"""Prints the OpenAPI document of the binary that the variable PUSHRAIL names."""

import json
import os
import signal
import subprocess
import sys
import urllib.request

command = ["setpriv", "--pdeathsig", "INT", os.environ["PUSHRAIL"], "sandbox", "--output", "json"]
with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as sandbox:
    try:
        assert sandbox.stdout and sandbox.stderr
        line = sandbox.stdout.readline() or sys.exit(sandbox.stderr.read().decode())
        address = json.loads(line)["http"][0]
        with urllib.request.urlopen(f"http://{address}/openapi.json", timeout=30) as response:
            sys.stdout.buffer.write(response.read())
    finally:
        sandbox.send_signal(signal.SIGINT)
        sandbox.communicate()
