"""MariaDB passes the cases of MySQL. Those for features that it lacks do not apply."""

from cases.mysql import *  # noqa: F403
