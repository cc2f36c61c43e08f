"""Prints the recording of a lesson."""

import sys

from mynode.tools.console.lessons import LESSONS

sys.stdout.write(LESSONS[sys.argv[1]].record())
