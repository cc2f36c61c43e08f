"""The subcommands of `mynode`, with their options and help. The packages that they import do the work."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from getpass import getpass
from inspect import Parameter
from pathlib import Path
from typing import Annotated, Literal, TypeAlias
from urllib.parse import urlencode

import typer

from mynode import __version__
from mynode.base.errors import ConfigError
from mynode.base.process.platforms import require_posix
from mynode.tools.cli import direct
from mynode.tools.cli.direct import OutputFormat, joined
from mynode.tools.cluster.setup.home import DEFAULT_HOME, Home
lazy from mynode.base.frozen import replace
lazy from mynode.base.security.join_token import JoinToken
lazy from mynode.client.proxy.process import ProxyConfig, run_proxy_process
lazy from mynode.client.proxy.remembered import Remembered
lazy from mynode.server.backup.continuous.archive import Archive, open_archive
lazy from mynode.tools.bench.main import BenchOptions, run_bench
lazy from mynode.tools.cluster.admin.advise import show_advice
lazy from mynode.tools.cluster.admin.backup import back_up
lazy from mynode.tools.cluster.admin.certificates import create_ca, create_client, create_node
lazy from mynode.tools.cluster.admin.continuous import list_moments, verify
lazy from mynode.tools.cluster.admin.leader import transfer_leader as transfer
lazy from mynode.tools.cluster.admin.members import add_member, list_members, move_member, remove_member
lazy from mynode.tools.cluster.admin.recover import recover as recover_cluster
lazy from mynode.tools.cluster.admin.restore import restore as restore_backups
lazy from mynode.tools.cluster.admin.status import show_status
lazy from mynode.tools.cluster.admin.upgrade import finish_embedded_upgrade, finish_upgrade
lazy from mynode.tools.cluster.faults import Action, Fault
lazy from mynode.tools.cluster.setup import operations, service
lazy from mynode.tools.cluster.setup.init import Origin
lazy from mynode.tools.cluster.setup.init import init as init_cluster
lazy from mynode.tools.cluster.setup.join import join as join_cluster
lazy from mynode.tools.cluster.setup.proxy import install_proxy
lazy from mynode.tools.cluster.setup.starting import Placement
lazy from mynode.tools.console.fault import send_fault
lazy from mynode.tools.console.server import run_console
lazy from mynode.tools.importer.main import run_import
lazy from mynode.tools.importer.options import Mode
lazy from mynode.tools.inspect.check import run_check
lazy from mynode.tools.inspect.dump import run_dump
lazy from mynode.tools.inspect.repair import run_repair
lazy from mynode.tools.shell.export import export as export_database
lazy from mynode.tools.undo.database import Restore, restore_database
lazy from mynode.tools.undo.rows import Undo
lazy from mynode.tools.undo.rows import undo as undo_version
lazy from mynode.tools.verification.simulation.main import Focus, run_simulations
lazy from mynode.tools.verification.torture.main import run_torture

_PORTABLE = ("sql", "export", "status", "advise", "transfer-leader", "members", "upgrade")
"""The commands that also work without POSIX."""

app = typer.Typer(
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _show_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"mynode {__version__}")
        raise typer.Exit


@app.callback()
def options(
    context: typer.Context,
    version: Annotated[
        bool, typer.Option("--version", callback=_show_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    """MyNode, a distributed SQL database."""
    if context.invoked_subcommand not in _PORTABLE:
        require_posix(f"`mynode {context.invoked_subcommand}`")


@app.command()
def node(
    config: Annotated[
        Path | None,
        typer.Option(help="TOML file. Every key can also be set in the environment, as MYNODE_<KEY>."),
    ] = None,
    follow_stdin: Annotated[
        bool,
        typer.Option("--follow-stdin", help="Stop when standard input ends, so that no node outlives its launcher."),
    ] = False,
) -> None:
    """Run one node, until SIGTERM or Ctrl-C."""
    direct.node(config, follow_stdin=follow_stdin)


_Spreadsheet = Annotated[
    bool, typer.Option("--spreadsheet", help="Write CSV, with ' before texts that a spreadsheet would run as formulas.")
]
_Addresses: TypeAlias = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="HOST:PORT",
        help="The nodes; by default this machine's cluster, or 127.0.0.1:9601 to :9605.",
        show_default=False,
    ),
]


_TokenFile: TypeAlias = Annotated[
    Path, typer.Option(envvar="MYNODE_CLUSTER_TOKEN_FILE", help="The file with the cluster's token.")
]
DEFAULT_TOKEN_FILE = Path("data/cluster-token")

_ACCESS: Mapping[str, object] = {
    "ca": Annotated[Path | None, typer.Option(envvar="MYNODE_CA", help="The CA's certificate, for encryption.")],
    "cert": Annotated[Path | None, typer.Option(envvar="MYNODE_CERT", help="Your own certificate.")],
    "key": Annotated[Path | None, typer.Option(envvar="MYNODE_KEY", help="The private key of your certificate.")],
    "user": Annotated[str | None, typer.Option("--user", "-U", envvar="MYNODE_USER", help="The user name.")],
    "password": Annotated[
        bool, typer.Option("--password", "-W", help="Ask for the password, if it is not in MYNODE_PASSWORD.")
    ],
    "data_dir": Annotated[
        Path | None, typer.Option(help="Instead of addresses: the directory of `mynode init` or `mynode join`.")
    ],
}


def _with_access(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command the options of `_ACCESS`. It finds them in `addresses`, as `mynode.base.security.access`
    describes.
    """
    signature = inspect.signature(command, eval_str=True)
    options = [
        Parameter(name, Parameter.KEYWORD_ONLY, default=False if name == "password" else None, annotation=_ACCESS[name])
        for name in _ACCESS
    ]

    @functools.wraps(command)
    def run(*, addresses: list[str] | None, **given: object) -> None:
        directory = given.pop("data_dir")
        if addresses and directory is not None:
            raise ConfigError("--data-dir cannot be combined with addresses")
        home = None if addresses or given.get("embedded") else Home.find(Path(str(directory)) if directory else None)
        access = {name: str(value) for name in _ACCESS if (value := given.pop(name, None))}
        if "password" in access:
            access["password"] = getpass()
        if home is not None:
            addresses = [home.target(as_superuser="user" not in access) + (f"&{urlencode(access)}" if access else "")]
        elif access and not given.get("embedded"):
            addresses = [f"{joined(addresses)}?{urlencode(access)}"]
        command(addresses=addresses, **given)

    parameters = [each.replace(kind=Parameter.KEYWORD_ONLY) for each in signature.parameters.values()]
    vars(run)["__signature__"] = signature.replace(parameters=[*parameters, *options])
    return run


@app.command()
def proxy(
    nodes: Annotated[
        list[str] | None, typer.Argument(metavar="HOST:PORT", help="Some of the cluster's nodes.", show_default=False)
    ] = None,
    listen: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="The address for PostgreSQL's clients.")
    ] = "127.0.0.1:5432",
    join: Annotated[
        str | None,
        typer.Option(
            metavar="TOKEN",
            envvar="MYNODE_PROXY_TOKEN",
            help="Instead of nodes: from `mynode token --proxy`. As root under systemd, this installs a service.",
        ),
    ] = None,
    foreground: Annotated[bool, typer.Option("--foreground", help="With --join, install no service.")] = False,
    data_dir: Annotated[Path | None, typer.Option(help="With --join, where to remember the cluster.")] = None,
    cluster: Annotated[
        list[str] | None,
        typer.Option(metavar="DATABASE=HOST:PORT,…", help="Another cluster, for this database. Can be repeated."),
    ] = None,
    route: Annotated[
        Literal["any", "leader", "followers", "replicas"],
        typer.Option(help="Where sessions go, unless their client sets mynode.route."),
    ] = "leader",
    patience: Annotated[float, typer.Option(help="How many seconds a statement waits for a majority.")] = 30,
    ca: Annotated[Path | None, typer.Option(envvar="MYNODE_CA", help="The CA of the nodes' certificates.")] = None,
    tls_cert: Annotated[Path | None, typer.Option(help="The certificate that clients see.")] = None,
    tls_key: Annotated[Path | None, typer.Option(help="Its private key.")] = None,
    insecure: Annotated[bool, typer.Option("--insecure", help="Let other machines connect without TLS.")] = False,
    follow_stdin: Annotated[bool, typer.Option("--follow-stdin", help="Stop when standard input ends.")] = False,
) -> None:
    """Give PostgreSQL's clients one address, and connections that outlive a node."""
    token = None if join is None else replace(JoinToken.parse(join), secret=b"")
    options = listen, nodes or (), cluster or (), route, patience, ca, tls_cert, tls_key
    if token is None or foreground or follow_stdin or data_dir or not service.is_available():
        remembered = None if token is None else Remembered(token, data_dir)
        config = ProxyConfig.of(*options, insecure=insecure, remembered=remembered)
        run_proxy_process(config, follow_stdin=follow_stdin)
    else:
        install_proxy(token, options, insecure=insecure)


_Listen: TypeAlias = Annotated[
    str, typer.Option(metavar="HOST:PORT", envvar="MYNODE_LISTEN", help="Where the node accepts all connections.")
]
_Advertise: TypeAlias = Annotated[
    str | None,
    typer.Option(
        metavar="HOST:PORT", envvar="MYNODE_ADVERTISE", help="Where others reach it; by default its IP address."
    ),
]
_Home: TypeAlias = Annotated[Path, typer.Option(envvar="MYNODE_DATA_DIR", help="The directory of this machine's node.")]
_Foreground: TypeAlias = Annotated[
    bool, typer.Option("--foreground", help="Run the node here instead of as a service, and print no secrets.")
]
_NewKey: TypeAlias = Annotated[
    Path | None,
    typer.Option(envvar="MYNODE_BACKUP_KEY_FILE", help="The recovery key's file. It is created if it is missing."),
]
_ALL_INTERFACES = "0.0.0.0:9601"


@app.command()
def init(
    backup: Annotated[
        str | None, typer.Option(metavar="URL", envvar="MYNODE_BACKUP_URL", help="s3://bucket/prefix or file:///path.")
    ] = None,
    restored: Annotated[
        str | None, typer.Option("--from", metavar="URL", help="Restore this backup, or a recovered directory.")
    ] = None,
    at: Annotated[str | None, typer.Option(help="Restore it as of this time: '2030-01-31 12:00:00+00'.")] = None,
    backup_key_file: _NewKey = None,
    password_file: Annotated[
        Path | None, typer.Option(help="The superuser's password; by default MYNODE_PASSWORD, or a random one.")
    ] = None,
    listen: _Listen = _ALL_INTERFACES,
    advertise: _Advertise = None,
    data_dir: _Home = DEFAULT_HOME,
    foreground: _Foreground = False,
) -> None:
    """Begin a cluster on this machine, with TLS, a password and an encrypted backup."""
    origin = Origin(backup, restored, at, backup_key_file, password_file)
    init_cluster(Placement(data_dir, listen, advertise, foreground), origin)


@app.command()
def join(
    token: Annotated[str | None, typer.Argument(help="From `mynode token`; or set MYNODE_JOIN_TOKEN.")] = None,
    token_file: Annotated[Path | None, typer.Option(help="A file with the token.")] = None,
    replica: Annotated[bool, typer.Option("--replica", help="It serves clients, but never votes or leads.")] = False,
    listen: _Listen = _ALL_INTERFACES,
    advertise: _Advertise = None,
    data_dir: _Home = DEFAULT_HOME,
    foreground: _Foreground = False,
) -> None:
    """Add this machine to a cluster. At the address of a dead member, it replaces that one."""
    join_cluster(Placement(data_dir, listen, advertise, foreground), token, token_file, is_replica=replica)


@app.command()
def token(
    proxy: Annotated[bool, typer.Option("--proxy", help="For proxies. It admits nobody, and does not expire.")] = False,
    data_dir: _Home = DEFAULT_HOME,
) -> None:
    """Print a token with which one machine can join, within an hour."""
    operations.print_token(Home.existing(data_dir), for_proxy=proxy)


@app.command()
def leave(data_dir: _Home = DEFAULT_HOME) -> None:
    """Take this machine out of its cluster for good."""
    operations.leave(Home.existing(data_dir.absolute()))


@app.command()
def rotate(backup_key_file: _NewKey = None, data_dir: _Home = DEFAULT_HOME) -> None:
    """Replace the cluster's CA, token and recovery key, while it runs. AWS_ variables replace the stored ones."""
    operations.rotate(Home.existing(data_dir), backup_key_file)


@app.command()
def cluster(
    nodes: Annotated[
        int | None,
        typer.Option(help=f"Number of nodes of a new cluster; {direct.NODES} by default. An odd number is best."),
    ] = None,
    base_port: Annotated[
        int, typer.Option(help="Port of node 1; the others use the next ones, and console and proxy the two before.")
    ] = direct.BASE_PORT,
    data_dir: Annotated[Path, typer.Option(help="Directory for the nodes' data.")] = direct.DATA_DIR,
    replicas: Annotated[
        int | None,
        typer.Option(min=0, help="Further nodes that serve clients, but do not vote; as many as last time by default."),
    ] = None,
) -> None:
    """Run a cluster on this machine, with one process per node, until SIGTERM or Ctrl-C."""
    direct.cluster(nodes, base_port, data_dir, replicas)


@app.command()
@_with_access
def console(
    addresses: _Addresses = None,
    port: Annotated[int, typer.Option(min=1, max=65_535, help="Local port of the web page.")] = 9600,
    database: Annotated[str, typer.Option("--database", "-d", help="The database to begin in.")] = "mynode",
) -> None:
    """Show any running cluster on a web page: its nodes, messages, logs and statements."""
    run_console(joined(addresses), port, database)


@app.command()
def fault(
    action: Annotated[
        Literal["kill", "pause", "resume", "restart", "cut", "delay", "fill", "heal"],
        typer.Argument(
            help="kill, pause, resume or restart processes; cut or delay the links between the first node and the "
            "others; fill disks; heal everything.",
            metavar="ACTION",
        ),
    ],
    nodes: Annotated[list[int] | None, typer.Argument(metavar="NODE …", help="Ids of nodes.")] = None,
    one_way: Annotated[
        bool, typer.Option("--one-way", help="Only messages from the first node are lost or late.")
    ] = False,
    delay_ms: Annotated[int, typer.Option("--ms", help="The delay in milliseconds.")] = 100,
    console: Annotated[str, typer.Option(help="Address of the console of `mynode cluster`.")] = "127.0.0.1:9600",
) -> None:
    """Break a cluster that `mynode cluster` runs on this machine, and watch what happens."""
    raise typer.Exit(send_fault(console, Fault(Action(action), tuple(nodes or ()), one_way, delay_ms)))


@app.command()
@_with_access
def sql(
    addresses: _Addresses = None,
    command: Annotated[str | None, typer.Option("--command", "-c", help="Run these statements and exit.")] = None,
    file: Annotated[str | None, typer.Option("--file", "-f", help="Run the statements of a file; - is stdin.")] = None,
    output_format: Annotated[OutputFormat, typer.Option("--format", help="Format of the results.")] = "table",
    embedded: Annotated[
        Path | None, typer.Option(help="Run a node in this process, with its data in this directory.")
    ] = None,
    keep_going: Annotated[bool, typer.Option(help="In a script, continue after a statement has failed.")] = False,
    database: Annotated[str, typer.Option("--database", "-d", help="The database to use.")] = "mynode",
    spreadsheet: _Spreadsheet = False,
) -> None:
    """Open the SQL shell, or run statements from -c, -f or standard input."""
    direct.sql(
        addresses,
        command,
        file,
        output_format,
        embedded,
        keep_going=keep_going,
        database=database,
        spreadsheet=spreadsheet,
    )


@app.command()
@_with_access
def export(
    addresses: _Addresses = None,
    output: Annotated[
        Path | None, typer.Option("--output", "-o", help="The new file; for CSV, a new directory.", show_default=False)
    ] = None,
    output_format: Annotated[
        Literal["sql", "csv"], typer.Option("--format", help="SQL for psql and `mynode sql`, or a CSV file per table.")
    ] = "sql",
    embedded: Annotated[
        Path | None, typer.Option(help="Export this data directory with a node in this process.", show_default=False)
    ] = None,
    database: Annotated[str, typer.Option("--database", "-d", help="The database to export.")] = "mynode",
    spreadsheet: _Spreadsheet = False,
) -> None:
    """Export a consistent snapshot of a database as SQL or CSV."""
    if embedded is not None and not embedded.is_dir():
        raise ConfigError(f"{embedded} is not a directory")
    target = joined(addresses) if embedded is None else f"file:{embedded}"
    raise typer.Exit(
        export_database(target, database, output, "csv" if spreadsheet else output_format, for_spreadsheet=spreadsheet)
    )


@app.command("import")
@_with_access
def import_database(
    source: Annotated[str, typer.Argument(metavar="URL", help="The source: postgresql://USER@HOST:PORT/DATABASE.")],
    addresses: _Addresses = None,
    database: Annotated[
        str | None, typer.Option("--database", "-d", help="The new or empty database; by default the source's name.")
    ] = None,
    follow: Annotated[bool, typer.Option("--follow", help="Keep up with the source's writes until --finish.")] = False,
    finish: Annotated[bool, typer.Option("--finish", help="End --follow, once the source's writes stop.")] = False,
    abort: Annotated[bool, typer.Option("--abort", help="Give the import up, and clean up the source.")] = False,
    skip_refused: Annotated[bool, typer.Option("--skip-refused", help="Leave out what MyNode refuses.")] = False,
) -> None:
    """Move a database in from PostgreSQL or another cluster. If it is interrupted, run it again."""
    if finish and abort:
        raise ConfigError("--finish cannot be combined with --abort")
    mode: Mode = "abort" if abort else "finish" if finish else "follow" if follow else "copy"
    raise typer.Exit(run_import(source, joined(addresses), database, mode, skips_refused=skip_refused))


@app.command()
@_with_access
def status(
    addresses: _Addresses = None,
    output_format: Annotated[Literal["table", "json"], typer.Option("--format", help="Output format.")] = "table",
    cluster_token_file: _TokenFile = DEFAULT_TOKEN_FILE,
) -> None:
    """Show the status of every node."""
    raise typer.Exit(show_status(joined(addresses), as_json=output_format == "json", token_file=cluster_token_file))


@app.command()
@_with_access
def advise(
    addresses: _Addresses = None,
    database: Annotated[
        str | None, typer.Option("--database", "-d", help="Connect to this database, and leave out the others.")
    ] = None,
    output_format: Annotated[Literal["sql", "json"], typer.Option("--format", help="Output format.")] = "sql",
) -> None:
    """Say what to do, such as adding an index, with the evidence and the statement. It changes nothing."""
    show_advice(joined(addresses), database, as_json=output_format == "json")


@app.command("transfer-leader")
@_with_access
def transfer_leader(
    node: Annotated[int, typer.Argument(help="Id of the new leader.")],
    addresses: _Addresses = None,
    cluster_token_file: _TokenFile = DEFAULT_TOKEN_FILE,
) -> None:
    """Hand leadership over to another node."""
    raise typer.Exit(transfer(joined(addresses), node, cluster_token_file))


upgrade_app = typer.Typer(no_args_is_help=True, help="Finish an upgrade.")
app.add_typer(upgrade_app, name="upgrade")


@upgrade_app.command("finish")
@_with_access
def upgrade_finish(
    addresses: _Addresses = None,
    embedded: Annotated[Path | None, typer.Option(help="The directory of an embedded database.")] = None,
    cluster_token_file: _TokenFile = DEFAULT_TOKEN_FILE,
) -> None:
    """End an upgrade's trial now. Then no node can go back."""
    if embedded is None:
        raise typer.Exit(finish_upgrade(joined(addresses), cluster_token_file))
    if addresses:
        raise ConfigError("--embedded cannot be combined with addresses")
    raise typer.Exit(finish_embedded_upgrade(embedded))


members_app = typer.Typer(no_args_is_help=True, help="List, add, move and remove members of the cluster.")
app.add_typer(members_app, name="members")


@members_app.command("list")
@_with_access
def members_list(
    addresses: _Addresses = None,
    output_format: Annotated[Literal["table", "json"], typer.Option("--format", help="Output format.")] = "table",
) -> None:
    """List the cluster's members, as the leader knows them."""
    raise typer.Exit(list_members(joined(addresses), as_json=output_format == "json"))


@members_app.command("add")
@_with_access
def members_add(
    node: Annotated[str, typer.Argument(metavar="ID=HOST:PORT", help="The new node, which must be running.")],
    addresses: _Addresses = None,
    timeout: Annotated[float, typer.Option(help="Seconds to wait for the node to catch up.")] = 600,
    replica: Annotated[bool, typer.Option("--replica", help="It serves clients, but never votes or leads.")] = False,
    cluster_token_file: _TokenFile = DEFAULT_TOKEN_FILE,
) -> None:
    """Add a node that was started with the setting `join`, or make a replica a voter. Waits until it has caught up."""
    raise typer.Exit(add_member(joined(addresses), node, cluster_token_file, timeout_s=timeout, as_replica=replica))


@members_app.command("move")
@_with_access
def members_move(
    node: Annotated[str, typer.Argument(metavar="ID=HOST:PORT", help="The member, which must be running there.")],
    addresses: _Addresses = None,
    cluster_token_file: _TokenFile = DEFAULT_TOKEN_FILE,
) -> None:
    """Change the address at which nodes and clients reach a member."""
    raise typer.Exit(move_member(joined(addresses), node, cluster_token_file))


@members_app.command("remove")
@_with_access
def members_remove(
    node: Annotated[int, typer.Argument(help="Id of the node. It can never be used again.")],
    addresses: _Addresses = None,
    cluster_token_file: _TokenFile = DEFAULT_TOKEN_FILE,
) -> None:
    """Remove a node permanently. It stops; if it leads, it hands over first."""
    raise typer.Exit(remove_member(joined(addresses), node, cluster_token_file))


certs_app = typer.Typer(no_args_is_help=True, help="Create certificates, for encrypted connections.")
app.add_typer(certs_app, name="certs")
_Certificates: TypeAlias = Annotated[Path, typer.Option("--dir", help="Directory of the certificates and keys.")]
_Days: TypeAlias = Annotated[int, typer.Option(min=1, help="How long the certificate is valid.")]
_DEFAULT_CERTIFICATES = Path("certs")


@certs_app.command("create-ca")
def certs_create_ca(directory: _Certificates = _DEFAULT_CERTIFICATES) -> None:
    """Create the CA that signs all certificates of a cluster. Keep ca.key secret."""
    raise typer.Exit(create_ca(directory))


@certs_app.command("create-node")
def certs_create_node(
    node: Annotated[int, typer.Argument(min=1, help="Id of the node.")],
    hosts: Annotated[list[str], typer.Argument(metavar="HOST", help="Names and IP addresses of the node.")],
    directory: _Certificates = _DEFAULT_CERTIFICATES,
    days: _Days = 365,
) -> None:
    """Create the certificate of a node, or renew it."""
    raise typer.Exit(create_node(directory, node, hosts, days))


@certs_app.command("create-client")
def certs_create_client(
    user: Annotated[str, typer.Argument(help="Name of the user.")],
    directory: _Certificates = _DEFAULT_CERTIFICATES,
    days: _Days = 365,
) -> None:
    """Create the certificate of a user, or renew it."""
    raise typer.Exit(create_client(directory, user, days))


@app.command()
@_with_access
def bench(
    workload: Annotated[
        str,
        typer.Argument(
            help="read: look up rows by primary key; write: insert single rows; increment: each worker increments one "
            "of --rows rows; transfer: move money between two of --rows accounts, in a transaction."
        ),
    ],
    addresses: _Addresses = None,
    workers: Annotated[int, typer.Option(help="Number of concurrent workers.")] = 16,
    seconds: Annotated[float | None, typer.Option(help="Duration; 10 by default, unless --count is given.")] = None,
    count: Annotated[int | None, typer.Option(help="Stop after this many successful operations.")] = None,
    rows: Annotated[
        int | None, typer.Option(help="Number of rows; by default read 1,000, increment 1, transfer 100.")
    ] = None,
    output_format: Annotated[Literal["table", "json"], typer.Option("--format", help="Output format.")] = "table",
) -> None:
    """Measure the speed of a running cluster, and verify its data afterwards."""
    options = BenchOptions(workload, joined(addresses), workers, rows, seconds, count, output_format == "json")
    raise typer.Exit(run_bench(options))


_Workloads = Annotated[
    list[str] | None, typer.Option(help='Run only this workload, such as "queue"; may be repeated.', show_default=False)
]


@app.command()
def simulate(
    seed: Annotated[int, typer.Option(help="Determines the run; a new process repeats it exactly.")] = 0,
    steps: Annotated[int, typer.Option(min=0, help="Number of faults and other disturbances.")] = 20,
    runs: Annotated[int, typer.Option(min=1, help="Number of runs, with ascending seeds; stops at a failure.")] = 1,
    lease_reads: Annotated[bool, typer.Option("--lease-reads", help="Turn leader leases on.")] = False,
    record: Annotated[
        Path | None, typer.Option(help="Record the run in this file, for replay in the console.", show_default=False)
    ] = None,
    workload: _Workloads = None,
    calm: Annotated[
        bool, typer.Option("--calm", help="Only transfer leadership; READ COMMITTED must never conflict.")
    ] = False,
    mild: Annotated[
        bool, typer.Option("--mild", help="Break one node at a time; clients behind a proxy must not notice.")
    ] = False,
    workers: Annotated[int, typer.Option(min=0, max=8, help="Give two of three nodes so many SQL workers.")] = 0,
    only_workers: Annotated[bool, typer.Option("--only-workers", help="Inject faults only into workers.")] = False,
) -> None:
    """Run a cluster with faults in this process, in virtual time, and check that its clients saw a correct history."""
    focus = Focus(workload or (), calm, mild, max(workers, only_workers), only_workers)
    raise typer.Exit(run_simulations(seed, steps, runs, lease_reads=lease_reads, record=record, focus=focus))


@app.command()
def torture(
    seconds: Annotated[float, typer.Option(min=1, help="How long to inject faults.")] = 60,
    seed: Annotated[int, typer.Option(help="Determines the order of faults and operations.")] = 0,
    out: Annotated[Path, typer.Option(help="Directory for the report, the histories and the logs.")] = Path("torture"),
    fault: Annotated[
        list[str] | None, typer.Option(help='Inject only this fault, such as "leader killed"; may be repeated.')
    ] = None,
    namespaces: Annotated[bool, typer.Option(help="Give each node a network namespace, if allowed to.")] = True,
    workload: _Workloads = None,
    mild: Annotated[
        bool, typer.Option("--mild", help="Kill, pause or slow one node at a time; a proxy's clients must not notice.")
    ] = False,
    workers: Annotated[int, typer.Option(min=0, max=8, help="Give each node so many SQL workers.")] = 0,
) -> None:
    """Run five nodes, break them while clients work, and check that the clients saw a correct history."""
    raise typer.Exit(
        run_torture(
            seconds,
            seed,
            out,
            faults=fault or (),
            namespaces=namespaces,
            workloads=workload or (),
            is_mild=mild,
            workers=workers,
        )
    )


@app.command()
@_with_access
def backup(
    file: Annotated[Path, typer.Argument(help="The new backup file.")],
    addresses: _Addresses = None,
    since: Annotated[
        Path | None, typer.Option(help="The last backup: copy only what has changed since.", show_default=False)
    ] = None,
    cluster_token_file: _TokenFile = DEFAULT_TOKEN_FILE,
) -> None:
    """Write a consistent backup of a running cluster to a file. Clients can keep writing."""
    raise typer.Exit(back_up(file, joined(addresses), since, cluster_token_file))


_NewDirectory: TypeAlias = Annotated[
    Path, typer.Option(help="The new cluster's directory, which must be empty or not exist.")
]


_BackupKey: TypeAlias = Annotated[
    Path | None,
    typer.Option(envvar="MYNODE_BACKUP_KEY_FILE", help="The key of an encrypted backup.", show_default=False),
]
_BackupUrl: TypeAlias = Annotated[
    str | None, typer.Argument(metavar="URL", help="The cluster's `backup_url`; by default that of this machine's.")
]


def _archive(url: str | None, key_file: Path | None, home: Path) -> Archive:
    return operations.own_backup(Home.existing(home)) if url is None else open_archive(url, key_file)


backups_app = typer.Typer(no_args_is_help=True, help="List and verify a continuous backup.")
app.add_typer(backups_app, name="backups")


@backups_app.command("list")
def backups_list(url: _BackupUrl = None, backup_key_file: _BackupKey = None, data_dir: _Home = DEFAULT_HOME) -> None:
    """Show the times that a continuous backup can restore."""
    raise typer.Exit(list_moments(_archive(url, backup_key_file, data_dir)))


@backups_app.command("verify")
def backups_verify(url: _BackupUrl = None, backup_key_file: _BackupKey = None, data_dir: _Home = DEFAULT_HOME) -> None:
    """Restore a continuous backup into a temporary directory, and check its data and all its files."""
    raise typer.Exit(verify(_archive(url, backup_key_file, data_dir)))


@app.command()
def restore(
    files: Annotated[
        list[str],
        typer.Argument(
            metavar="URL | FULL [INCREMENT …]",
            help="A continuous backup; or a full backup, then its incremental backups.",
        ),
    ],
    data_dir: _NewDirectory,
    nodes: Annotated[int, typer.Option(help="Number of nodes of the new cluster.")] = 5,
    at: Annotated[
        str | None, typer.Option(help="Restore the data as of this time, such as '2030-01-31 12:00:00+00'.")
    ] = None,
    backup_key_file: _BackupKey = None,
) -> None:
    """Create a new cluster from backups. Start it with `mynode cluster --data-dir DIR`."""
    raise typer.Exit(restore_backups(files, data_dir, nodes, at, backup_key_file))


@app.command("restore-database")
@_with_access
def restore_one_database(
    context: typer.Context,
    name: Annotated[str, typer.Argument(metavar="DATABASE", help="The name that the database had at that time.")],
    addresses: _Addresses = None,
    at: Annotated[
        str | None, typer.Option(help="A time such as '2030-01-31 12:00:00+00'; in the history also a version, or -5m.")
    ] = None,
    new_name: Annotated[str | None, typer.Option("--as", help="Restore it under this name.")] = None,
    replaces: Annotated[bool, typer.Option("--replace", help="Drop the database that has the name now.")] = False,
    from_backup: Annotated[
        bool, typer.Option("--from-backup", help="Use the backup of this machine's cluster instead of the history.")
    ] = False,
    url: Annotated[str | None, typer.Option("--from", metavar="URL", help="Use this continuous backup.")] = None,
    backup_key_file: _BackupKey = None,
) -> None:
    """Bring one database back into the running cluster, with its owner, privileges and settings."""
    home = Path(context.params["data_dir"] or DEFAULT_HOME)
    archive = _archive(url, backup_key_file, home) if from_backup or url else None
    raise typer.Exit(restore_database(joined(addresses), Restore(name, new_name or name, at, archive, replaces)))


@app.command()
@_with_access
def undo(
    version: Annotated[int, typer.Argument(min=1, help="The version of the mistake, from the view mynode_changes.")],
    tables: Annotated[list[str], typer.Option("--table", "-t", help="A table to repair. Can be repeated.")],
    addresses: _Addresses = None,
    where: Annotated[str | None, typer.Option(help="Only the rows whose old values meet this SQL condition.")] = None,
    skip_triggers: Annotated[bool, typer.Option("--skip-triggers", help="Fire no triggers; for superusers.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for a confirmation.")] = False,
    database: Annotated[str, typer.Option("--database", "-d", help="The database of the tables.")] = "mynode",
) -> None:
    """Put back the rows that one version has deleted, truncated or overwritten, with their cascades."""
    raise typer.Exit(undo_version(joined(addresses), database, Undo(version, tables, where, skip_triggers, yes)))


@app.command()
def recover(
    directories: Annotated[list[Path], typer.Argument(metavar="DIR …", help="The surviving nodes' data directories.")],
    lost: Annotated[str, typer.Option(metavar="ID,…", help="The ids of all other nodes, which are lost for good.")],
    data_dir: _NewDirectory,
) -> None:
    """Create a one-node cluster from the survivors of a cluster that has lost its majority."""
    raise typer.Exit(recover_cluster(directories, lost, data_dir))


_Directory: TypeAlias = Annotated[
    Path,
    typer.Argument(metavar="DIR", help="Data directory of one node or of a cluster. Its nodes must be stopped."),
]


@app.command()
def check(directory: _Directory) -> None:
    """Check the files of stopped nodes, and print their sizes."""
    raise typer.Exit(run_check(directory))


@app.command()
def repair(directory: _Directory) -> None:
    """Explain how to repair damaged files of stopped nodes. Changes nothing."""
    raise typer.Exit(run_repair(directory))


@app.command()
def dump(
    directory: _Directory,
    rows: Annotated[int, typer.Option(help="Number of rows to show from each table.")] = 5,
    entries: Annotated[int, typer.Option(help="Number of entries to show from the end of the raft log.")] = 20,
) -> None:
    """Show the contents of stopped nodes' files: meta pages, tables and log entries."""
    raise typer.Exit(run_dump(directory, rows=rows, entries=entries))
