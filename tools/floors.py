"""Prints the lowest version of each dependency that pyproject.toml allows, as constraints for pip."""

import re
import sys
import tomllib
from pathlib import Path

project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text("utf-8"))["project"]
# The tests' gRPC client must be old too, since it needs a protobuf of its own age.
grpcio = [each for each in project["optional-dependencies"]["test"] if each.startswith("grpcio")]
for requirement in project["dependencies"] + grpcio:
    floor = re.match(r"([\w.-]+)>=([\w.]+)", requirement) or sys.exit(f"{requirement} has no lowest version")
    sys.stdout.write(f"{floor[1]}=={floor[2]}\n")
