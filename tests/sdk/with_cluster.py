"""Runs a command while a cluster is up. The command gets the variables TEST_SERVERS and PUSHRAIL_API_KEY.

With `--tls` before the command, the nodes require TLS, the command trusts them, and TEST_TLS_CASES has JSON.
"""

import json
import os
import subprocess
import sys
from contextlib import ExitStack

from cluster import three_nodes
from tls_cases import tls_cases

has_tls = sys.argv[1] == "--tls"
with three_nodes(has_tls=has_tls) as cluster, ExitStack() as stack:
    variables = {"TEST_SERVERS": ",".join(cluster.http.values()), "PUSHRAIL_API_KEY": cluster.key}
    if has_tls:
        variables |= cluster.trust_variables() | {
            "TEST_SERVERS": ",".join(map(cluster.url, cluster.http)),
            "TEST_TLS_CASES": json.dumps(stack.enter_context(tls_cases(cluster))),
        }
    sys.exit(subprocess.call(sys.argv[2 if has_tls else 1 :], env=os.environ | variables))
