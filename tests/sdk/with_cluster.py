"""Runs a command while a cluster is up. The command gets the variables TEST_SERVERS and PUSHRAIL_API_KEY."""

import os
import subprocess
import sys

from cluster import three_nodes

with three_nodes() as cluster:
    variables = {"TEST_SERVERS": ",".join(cluster.http.values()), "PUSHRAIL_API_KEY": cluster.key}
    sys.exit(subprocess.call(sys.argv[1:], env=os.environ | variables))
