"""Authenticates clients. Every protocol calls this module before a client gets a session.

| the client                                                | logs in by                                               |
|-----------------------------------------------------------|----------------------------------------------------------|
| has a certificate whose common name is the user           | the certificate                                          |
| is the node's user or root, and `mynode` has no password  | nothing; a user that does not exist means `mynode`       |
| any other                                                 | the password                                             |

The second rule is for the first minutes of a cluster. It ends as soon as the superuser has a password. The setting
`authentication` can also end it earlier, or bring it back if that password is lost. With `insecure = true`, the rule
includes the clients of proxies and, if other machines can reach the node, everybody.

In a cluster that `mynode init` has made, every machine has the CA's key, so no certificate admits a client. Instead the
commands on these machines log in as `MACHINE_USER`, which means the superuser. Its password comes from the token.

A node that was down may know an old password of the superuser, or none.
So until it has caught up once, it admits clients only to monitoring. Any node may be behind, so a password or a
certificate gives access to data only if a fresh view confirms it. Monitoring and operators must do without a quorum.

A wrong password is answered after a second. An unknown user gets the same answer as a wrong password.
"""

from __future__ import annotations

import hmac
import os
import secrets
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from ipaddress import IPv6Address, ip_address
from typing import Any, Final, Literal, TypeAlias

import trio

from mynode.actors.ports import SessionPort
from mynode.base.errors import InvalidPasswordError, MyNodeError, NoQuorumError, NotProvenError
from mynode.base.frozen import Frozen, replace
from mynode.base.invariant import unreachable
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.base.security.certificates import user_of
from mynode.base.security.cluster_token import MACHINE_USER, ClusterToken
from mynode.base.security.socket_owner import End, is_own_user
from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.loop.threads import in_thread
from mynode.relation.roles import ALSO_SUPERUSER, OPERATOR, SUPERUSER, Role, Roles, id_of, reached
lazy from mynode.base.security.scram import SALT_BYTES, ServerExchange, Verifier

log = Log(__name__)

Authentication: TypeAlias = Literal["auto", "required", "trust"]
FAILURE_S: Final = 1.0
"""How long a client waits for the answer to a wrong password."""
FRESH_ROLES_S: Final = 2.0
"""How long a login waits for a quorum before it uses the roles that this node knows."""
CONFIRMED_ROLES_S: Final = 10.0
"""How long a login for SQL waits for a quorum before it fails."""
FRESH_DEFAULTS_S: Final = 0.5
"""Like `FRESH_ROLES_S`, for the defaults of settings. It is shorter, because even a login on trust waits for them."""
CATCHING_UP_S: Final = 4.0
"""How long a login waits for a node that has just started; shorter than MyNode's clients wait."""
_LOGGED_CHARS: Final = 63
_OWN_SECRET: Final = os.urandom(SALT_BYTES)
"""For a node without a token. Its workers are forks, so they have the same."""


class Caller(Frozen):
    """What a node knows about a client before it logs in.

    Attributes:
        is_here: whether it is on the node's machine.
        certified: the user whom its certificate names.
        ends: its address and the node's; None without a socket.
        is_stranger: whether a proxy has said that it is another user of the machine than the proxy's own.
    """

    host: str
    is_here: bool
    certified: str | None = None
    ends: tuple[End, End] | None = None
    is_stranger: bool = False

    @classmethod
    def of(cls, peer: object, own: object, certificate: Mapping[str, Any] | None) -> Caller:
        """The caller on a socket with these addresses, who presented this certificate."""
        there, here = _end(peer), _end(own)
        is_here = bool(there[0]) and (there[0] == here[0] or _is_loopback(there[0]))
        return cls(there[0], is_here, user_of(certificate), (there, here))

    def is_own_user(self) -> bool:
        """Whether it runs on this machine as root or as this process's user. This asks the kernel."""
        return not self.is_stranger and (self.ends is None or (bool(self.host) and is_own_user(*self.ends)))


def _end(name: object) -> End:
    return (str(name[0]), int(name[1])) if isinstance(name, tuple) and name else ("", 0)


def _is_loopback(host: str) -> bool:
    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return False
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return (mapped or address).is_loopback


class Logins:
    """Authenticates the clients of one node.

    Args:
        trusts_network: whether remote clients are treated like local ones (`insecure = true`).
        is_on_loopback: whether only this machine reaches the node. Then `trusts_network` admits no other users.
        has_keyring: whether `mynode init` has made the cluster.
    """

    def __init__(
        self,
        sessions: SessionPort,
        authentication: Authentication = "auto",
        *,
        trusts_network: bool = False,
        is_on_loopback: bool = False,
        token: ClusterToken | None = None,
        has_keyring: bool = False,
    ) -> None:
        self._has_keyring, self.token = has_keyring, token
        self._sessions = sessions
        self._authentication = authentication
        self._trusts_network, self._trusts_all = trusts_network, trusts_network and not is_on_loopback
        self._secret = _OWN_SECRET if token is None else token.secret_for(b"salts of unknown users")
        self._throttle = LogThrottle()
        self._checking = trio.CapacityLimiter(1)
        self._has_caught_up = False

    def id_of(self, user: str) -> int:
        """The id of the role that has this name now."""
        return id_of(self._sessions.known_roles(), user)

    async def catch_up(self) -> None:
        """Call this before a login that gives access to data. Raises `NoQuorumError`; see above.

        The client's sessions then begin with all stored defaults that were acknowledged before it connected.
        """
        await self._newest_roles(FRESH_DEFAULTS_S if self._has_caught_up else CATCHING_UP_S)
        if not self._has_caught_up:
            raise NoQuorumError("this node has had no quorum since it started", hint="Use another node.")

    async def _newest_roles(self, patience_s: float = FRESH_ROLES_S) -> Roles:
        with trio.move_on_after(patience_s), suppress(MyNodeError):
            roles = await self._sessions.fresh_roles()
            self._has_caught_up = True
            return roles
        return self._sessions.known_roles()

    async def _confirmed_roles(self) -> Roles:
        with trio.move_on_after(CONFIRMED_ROLES_S):
            return await self._sessions.fresh_roles()
        raise NoQuorumError("no quorum: this node cannot check the login", hint="Use another node.")

    async def admit(
        self, caller: Caller, name: str | None, *, needs_proof: bool = False, is_for_sql: bool = False
    ) -> str | Verifier:
        """The user's name if the client needs no password; otherwise the verifier for the password.

        `name` is None if the client names no user; the default is the user in its certificate, or else the superuser.
        With `needs_proof`, being on the node's machine is not enough.

        Raises `NotProvenError` if the client must say who it is, and if it `is_for_sql` also `NoQuorumError`.
        """
        if (of_machine := self._of_machine(name)) is not None:
            return of_machine
        roles = self._sessions.known_roles()
        caller = replace(caller, certified=None) if self._has_keyring else caller
        if not needs_proof and self._trusts(caller, roles):
            role = _find(roles, name or caller.certified or SUPERUSER)
            return SUPERUSER if role is None or not role.can_login else role.name
        wanted = name or caller.certified
        if wanted is None:
            raise NotProvenError("a user and a password are needed", hint=_how_to_begin(roles))
        role = _find(await (self._confirmed_roles() if is_for_sql else self._newest_roles()), wanted)
        if role is not None and role.can_login and caller.certified == role.name:
            return role.name
        if role is None or not role.can_login or role.password is None or _has_expired(role):
            return self._nobodys(wanted)
        return Verifier.parse(role.password) or self._nobodys(wanted)

    async def log_in(
        self, caller: Caller, name: str | None, password: str, *, needs_proof: bool = False, is_for_sql: bool = False
    ) -> str:
        """Check the password, if one is needed, and return the user. Raises `InvalidPasswordError` or
        `NotProvenError`.
        """
        admitted = await self.admit(caller, name, needs_proof=needs_proof, is_for_sql=is_for_sql)
        if isinstance(admitted, str):
            return admitted
        user = name or caller.certified or SUPERUSER
        if not await in_thread(lambda: admitted.accepts(password), self._checking):
            raise await self.refusal(caller, user)
        return await self.name_of(caller, user, admitted)

    async def check_operator(
        self, caller: Caller, name: str | None, password: str, *, needs_proof: bool = True
    ) -> None:
        """Raise an error unless the client authenticates as a member of the role `mynode_operator`."""
        await self.catch_up()
        user = await self.log_in(caller, name, password, needs_proof=needs_proof)
        roles = self._sessions.known_roles()
        role = roles.get(user)
        if role is None or not (role.is_superuser or roles[OPERATOR].id in reached(roles, role)):
            raise InsufficientPrivilegeError(
                f'user "{user}" may not operate the cluster', hint=f"This needs the role {OPERATOR}."
            )

    async def name_of(self, caller: Caller, user: str, proven: Verifier) -> str:
        """The role name of a user who gave the right password. It can differ from `user`: `postgres` can mean `mynode`.

        Raises `InvalidPasswordError` if the role was dropped or got another password during the login.
        """
        if self._of_machine(user) == proven:
            return SUPERUSER
        role = _find(self._sessions.known_roles(), user)
        if role is None or role.password != str(proven):
            raise await self.refusal(caller, user)
        return role.name

    async def refusal(self, caller: Caller, user: str) -> InvalidPasswordError:
        """Log a wrong password, and return the error for it after a delay."""
        if (left_out := self._throttle.due("password")) is not None:
            log.warning("login failed", user=user[:_LOGGED_CHARS], host=caller.host, **left_out)
        await trio.sleep(FAILURE_S)
        hint = _how_to_begin(self._sessions.known_roles())
        return InvalidPasswordError(f'password authentication failed for user "{user}"', hint=hint)

    def _of_machine(self, name: str | None) -> Verifier | None:
        """The password is random, so one iteration is enough."""
        if name != MACHINE_USER or self.token is None or not self._has_keyring:
            return None
        return Verifier.of(self.token.machine_password, bytes(SALT_BYTES), 1)

    def _trusts(self, caller: Caller, roles: Roles) -> bool:
        if self._authentication == "trust":
            return caller.is_here
        is_new = self._authentication == "auto" and roles[SUPERUSER].password is None
        is_local = caller.is_here or self._trusts_network
        return is_new and (self._trusts_all or (is_local and caller.is_own_user()))

    def _nobodys(self, name: str) -> Verifier:
        """A verifier that accepts no password. Its salt is always the same, like that of a real user."""
        return Verifier.of_nobody(hmac.digest(self._secret, name.encode(), "sha256")[:SALT_BYTES])


class Login:
    """One login, by SCRAM unless it needs no password. Its methods raise `NotProvenError` or `ProtocolViolationError`.

    Attributes:
        role: the name of the role, once the client has proved that it is the user.
    """

    def __init__(self, logins: Logins, caller: Caller, user: str) -> None:
        self._logins, self._caller, self._user = logins, caller, user
        self._verifier: Verifier | None = None
        self._exchange: ServerExchange | None = None
        self.role = ""

    async def needs_password(self) -> bool:
        """The first step. If it returns True, `first` and `last` follow. Raises `NoQuorumError`."""
        await self._logins.catch_up()
        admitted = await self._logins.admit(self._caller, self._user, is_for_sql=True)
        if isinstance(admitted, str):
            self.role = admitted
        else:
            self._verifier = admitted
        return not self.role

    async def first(self, message: str, end_point: bytes | None = None, *, is_bound: bool = False) -> str:
        """See `ServerExchange`."""
        verifier = self._verifier or unreachable("a password is needed")
        self._exchange = ServerExchange(verifier, secrets.token_urlsafe(), end_point, is_bound)
        return self._exchange.first(message)

    async def last(self, message: str) -> str:
        """See `ServerExchange`."""
        proof = (self._exchange or unreachable("the exchange has begun")).last(message)
        if proof is None or self._verifier is None:
            raise await self._logins.refusal(self._caller, self._user)
        self.role = await self._logins.name_of(self._caller, self._user, self._verifier)
        return proof


def _find(roles: Roles, name: str) -> Role | None:
    return roles.get(name) or (roles[SUPERUSER] if name == ALSO_SUPERUSER else None)


def _has_expired(role: Role) -> bool:
    return role.valid_until is not None and datetime.fromisoformat(role.valid_until) <= datetime.now(UTC)


def _how_to_begin(roles: Roles) -> str | None:
    """A hint for the first login; None once the superuser has a password."""
    if roles[SUPERUSER].password is not None:
        return None
    return "On a node's machine, root and the node's user need no password yet: ALTER USER mynode PASSWORD '…'."
