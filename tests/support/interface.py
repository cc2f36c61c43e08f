"""Lists what programs outside of MyNode can rely on, one fact in each line.

As a program, it takes the users' pages as arguments, and prints the facts that they show.
"""

from __future__ import annotations

import importlib
import inspect
import re
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, Literal, get_args, get_origin, get_type_hints
from urllib.error import HTTPError
from urllib.request import urlopen

import msgspec
import typer
from google.protobuf.descriptor_pb2 import FileDescriptorProto

import mynode
from mynode.config import NodeConfig
from mynode.server.rpc.generated.descriptors import FILES
from mynode.testing.database import running_node
from mynode.tools.cli.subcommands import app

REQUIRES = " requires:"
_MODULES = (
    "mynode", "mynode.dbapi.errors", "mynode.trio", "mynode.testing.cluster", "mynode.testing.pytest_plugin",
)  # fmt: skip
_NODE_ROUTES = ("/health/live", "/health/ready", "/health/leader", "/status", "/metrics")


def interface(directory: Path, *, with_imported: bool = False) -> set[str]:
    """All facts. `directory` is for a node that is asked for its routes and metrics.

    `with_imported` includes the names that a module only imports, as it does after its code has moved.
    """
    settings = msgspec.structs.fields(NodeConfig)
    return {
        *(fact for name in _MODULES for fact in _module(name, "mynode" if with_imported else name)),
        *_command("command mynode", typer.main.get_command(app)),
        *(f"setting {field.name}" for field in settings),
        _requires("configuration", [field.name for field in settings if field.required]),
        *_protobuf(),
        *_http(directory),
    }


def shown(facts: set[str], pages: str) -> set[str]:
    """Without the Python names and arguments that the pages do not write as code, and the protocol between nodes."""
    words = set(re.findall(r"\w+", " ".join(re.findall(r"```python.*?```|`[^`\n]+`", pages, re.DOTALL))))

    def is_shown(fact: str) -> bool:
        kind, path, *rest = fact.split()
        if kind != "python":
            return kind != "protobuf" or not path.startswith(("mynode.v1.Peer/", "mynode.v1.PeerFrame."))
        names = [name for name in path.split(".") if not name.startswith("__")]
        if names[1] in mynode.__all__:  # The pages refer to PEP 249 for these.
            return True
        return words.issuperset(names + rest[1:2] * (rest[:1] == ["takes"]))

    return set(filter(is_shown, facts))


def _requires(what: str, names: list[str]) -> str:
    return " ".join([what + REQUIRES, *names])


def _module(name: str, origin: str) -> Iterator[str]:
    module = importlib.import_module(name)
    public = {key: str(getattr(value, "__module__", "")) for key, value in vars(module).items() if key[0] != "_"}
    own = [key for key, home in public.items() if home.startswith(origin)]
    for key in {*getattr(module, "__all__", ()), *own}:
        value, what = getattr(module, key), f"python {name}.{key}"
        yield what
        if inspect.isclass(value) and issubclass(value, BaseException):
            yield from (f"{what} is a {base.__name__}" for base in value.__mro__[1:-3])
        elif inspect.isclass(value) and value.__module__.startswith("mynode"):
            yield from _class(what, value)
        elif inspect.isfunction(value):
            yield from _arguments(what, value)


def _class(what: str, class_: type) -> Iterator[str]:
    protocols = {"__enter__", "__aenter__", "__iter__", "__aiter__"}
    for key in dir(class_):
        if key[0] != "_" or key in protocols:
            yield f"{what}.{key}"
            if key[0] != "_" and inspect.isfunction(getattr(class_, key)):
                yield from _arguments(f"{what}.{key}", getattr(class_, key))


def _arguments(what: str, function: Callable[..., object]) -> Iterator[str]:
    parameters = [each for each in inspect.signature(function).parameters.values() if each.name != "self"]
    for number, parameter in enumerate(parameters):
        if parameter.kind is not parameter.POSITIONAL_ONLY:
            yield f"{what} takes {parameter.name}"
        if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD):
            yield f"{what} takes {parameter.name} at {number}"
    optional = (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD)
    yield _requires(
        what, [each.name for each in parameters if each.default is each.empty and each.kind not in optional]
    )


def _command(what: str, command: Any) -> Iterator[str]:
    options = [each for each in command.params if each.param_type_name == "option"]
    arguments = [each for each in command.params if each not in options]
    yield _requires(what, [each.opts[0] for each in command.params if each.required])
    yield from (f"{what} takes {each.name} at {number}" for number, each in enumerate(arguments))
    for each in options:
        yield from (f"{what} takes {word}" for word in (*each.opts, *each.secondary_opts))
        if each.envvar:
            yield f"{what} reads {each.envvar}"
    if command.callback is not None:
        for name, hint in get_type_hints(inspect.unwrap(command.callback)).items():
            yield from (f"{what} takes {name} {each}" for each in get_args(hint) if get_origin(hint) is Literal)
    for name, inner in getattr(command, "commands", {}).items():
        yield from _command(f"{what} {name}", inner)


def _protobuf() -> Iterator[str]:
    for file in map(FileDescriptorProto.FromString, FILES):
        for message in file.message_type:
            for field in message.field:
                type_ = f"type {field.type_name or field.type}, label {field.label}"
                yield f"protobuf {file.package}.{message.name}.{field.name} = {field.number}, {type_}"
        for enum in file.enum_type:
            yield from (f"protobuf {file.package}.{enum.name}.{each.name} = {each.number}" for each in enum.value)
        for service in file.service:
            for method in service.method:
                request = "stream " * method.client_streaming + method.input_type
                response = "stream " * method.server_streaming + method.output_type
                yield f"protobuf {file.package}.{service.name}/{method.name}({request}) returns {response}"


def _http(directory: Path) -> Iterator[str]:
    with running_node(directory) as address:
        with closing(mynode.connect(address)) as connection:
            connection.cursor().execute("SELECT 1")  # It waits for a leader.
        bodies = {}
        for path in _NODE_ROUTES:
            try:
                with urlopen(f"http://{address}{path}") as response:
                    bodies[path] = response.read()
            except HTTPError as error:
                error.close()
    yield from (f"http GET {path}" for path in bodies)
    yield from (f"http /status has {key}" for key in msgspec.json.decode(bodies["/status"]))
    metrics = bodies["/metrics"].decode()
    yield from (f"metric {found}" for found in re.findall(r"^# TYPE (mynode_.*)", metrics, re.MULTILINE))
    for name, labels in re.findall(r"^(mynode_\w+)\{(.*)\}", metrics, re.MULTILINE):
        yield from (f"metric {name} has the label {label}" for label in re.findall(r'(\w+)="', labels))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        pages = "\n".join(Path(name).read_text("utf-8") for name in sys.argv[1:])
        sys.stdout.writelines(f"{fact}\n" for fact in sorted(shown(interface(Path(temporary)), pages)))
