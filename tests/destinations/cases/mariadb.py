"""Runs the MySQL cases against MariaDB. Cases for features that MariaDB lacks are reported as not applicable."""

from cases.mysql import *  # noqa: F403
