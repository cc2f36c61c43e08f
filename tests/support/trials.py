"""Clusters in this process whose upgrade is on trial."""

from contextlib import contextmanager
from unittest.mock import patch

from mynode.base.versions import PREVIOUS_FORMAT
from mynode.mvcc.cluster_version import VersionRecord


@contextmanager
def founded_by_release(format_=PREVIOUS_FORMAT):
    """A cluster that is founded in this block has the data of the release with this format, and so is in its trial."""
    record = VersionRecord(format_, format_)
    with (
        patch("mynode.server.membership.releases.PeerReleases.version_record", return_value=record),
        patch("mynode.mvcc.cluster_version.version_record", return_value=record),
    ):
        yield
