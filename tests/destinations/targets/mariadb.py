"""MariaDB: Debian's server, as a second server for the type `mysql`."""

import subprocess
from pathlib import Path

from target import program
from targets import mysql
from targets.postgres import with_us


class Server(mysql.Server):
    sql_mode = "EMPTY_STRING_IS_NULL"

    def install(self, cache: Path) -> tuple[list[str], str]:
        # Skip the test database. It comes with an anonymous user, which would match logins before the tests' user.
        options = [*self.options, "--skip-test-db", "--auth-root-authentication-method=normal"]
        subprocess.run(with_us([program("mariadb-install-db"), *options]), check=True, capture_output=True, cwd="/")
        return [program("mariadbd", "usr/sbin"), *self.options], program("mariadb")
