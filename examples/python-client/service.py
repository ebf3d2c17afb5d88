"""Serves an endpoint whose commands take and return JSON."""

import asyncio
import hashlib
import logging
import time
from collections.abc import Awaitable, Callable, Collection
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal

import nats.errors
import rfc8785
from nats.aio.client import Client as Connection
from nats.aio.msg import Msg

from client import TIMEOUT, Client, CotalError, Key, Object, decode_object, encode, token_of

# The broker adds these to a message that it replays, whose subject then does not prove its sender.
STORED_HEADERS = {"nats-stream", "nats-subject", "nats-sequence", "nats-time-stamp"}


@dataclass(frozen=True)
class Command:
    """`handle` must check its arguments. It raises `CotalError` to refuse a call, before it has changed anything."""

    name: str
    input_schema: Object
    output_schema: Object
    handle: Callable[[Any], Awaitable[Any]]
    effect: Literal["read", "write"] = "write"


@dataclass(frozen=True)
class Requester:
    """`id` has the form `owner.actor`. Only a person whom a publication has admitted has a `name`."""

    id: str
    name: str | None = None
    thread: str | None = None


_find_requester: ContextVar[Callable[[], Awaitable[Requester]]] = ContextVar("find_requester")


async def requester() -> Requester:
    """In a handler: whom the call is for. Await it before you change anything, because it can refuse the call."""
    return await _find_requester.get()()


class Service:
    def __init__(self, host: Client, endpoint: str, commands: list[Command], revision: int = 1) -> None:
        """Raise `revision` when you change the commands."""
        self.host = host
        self._prepare(endpoint, commands, revision)

    def _prepare(self, endpoint: str, commands: list[Command], revision: int) -> None:
        self.endpoint = endpoint
        self.commands = {command.name: command for command in commands}
        self.artifacts: list[str] = []
        self.instance: Object = {}
        self.declared = {command.name: self._declare(command) for command in commands}
        urn, declared = f"{endpoint}.v1", list(self.declared.values())
        cluster = {"urn": urn, "revision": revision}
        self.cluster_digest = self._add_closure({**cluster, "commands": declared, "attributes": [], "events": []})
        self.descriptor: Object = {
            "endpoint": endpoint,
            "protocol": {"v": 2},
            "clusters": [{**cluster, "digest": self.cluster_digest}],
            "commands": [
                {**each, "cluster": urn, "contractDigest": self._add_closure({"v": 1, "urn": urn, "command": each})}
                for each in declared
            ],
        }

    def _declare(self, command: Command) -> Object:
        return {
            "name": command.name,
            "class": "ephemeral",
            "effect": command.effect,
            "targeted": False,
            "inputDigest": self._add_closure(command.input_schema),
            "outputDigest": self._add_closure(command.output_schema),
        }

    def _add_closure(self, document: Object) -> str:
        """Adds a document that references no other, and its manifest. Returns the manifest's digest."""
        root = self._add(document)
        return self._add({"v": 1, "root": root, "members": [root]})

    def _add(self, document: Object) -> str:
        """A digest is that of the canonical form, RFC 8785. `json.dumps` differs from it, as by writing 0.0 for 0."""
        text = rfc8785.dumps(document).decode()
        if text not in self.artifacts:
            self.artifacts.append(text)
        return f"sha256:{hashlib.sha256(text.encode()).hexdigest()}"

    def contract(self) -> Object:
        return {"clusterDigests": [self.cluster_digest], "artifacts": self.artifacts}

    async def _register(self, request: Object) -> Any:
        return await self.host.call("provisioner", "register", request)

    async def _allowed_commands(self, _caller: list[str]) -> Collection[str]:
        """The broker has checked the caller's capability, and disconnects a caller that loses it."""
        return self.commands

    async def _requester(self, caller: list[str], request: Object) -> Requester:
        """A caller can write anything in `madeFor`, so only the delivery service's answer counts."""
        owner, actor, uid = caller
        if "madeFor" not in request:
            return Requester(f"{owner}.{actor}")
        claim = {"caller": {"owner": owner, "actor": actor, "uid": uid}, "madeFor": request["madeFor"]}
        try:
            # The caller is still waiting after this time, and so learns that nothing ran.
            answer = await asyncio.wait_for(self.host.call("delivery", "requester", claim), 4)
        except (CotalError, TimeoutError, nats.errors.Error) as error:
            if isinstance(error, CotalError) and error.code == "bad-request":
                raise CotalError("bad-request", "madeFor is malformed") from None
            logging.exception("cannot check a requester")
            raise CotalError("unavailable", "cannot find out whom the call is for") from None
        if "requester" not in answer:
            raise CotalError("failed-precondition", "the work that this is made for has ended, or is not yours")
        found = answer["requester"]
        return Requester(found["id"], found.get("name"), found.get("thread"))

    async def run(self, on_ready: Callable[[], None]) -> None:
        """Registers a new instance, and serves it until this is cancelled or a renewal fails."""
        key = Key()
        identity = {"endpoint": self.endpoint, "userKey": key.public}
        registered = await self._register({**identity, **self.contract()})
        self.instance = {name: registered[name] for name in ("instanceId", "epoch")}
        self.descriptor["registrationRevision"] = registered["registrationRevision"]
        nc = await self._open(key, registered["credential"])
        try:
            on_ready()
            while True:
                await asyncio.sleep((registered["credential"]["expires"] - time.time()) / 2)
                registered = await self._register({**identity, **self.instance})
                previous, nc = nc, await self._open(key, registered["credential"])
                await previous.drain()
        finally:
            if nc.is_connected:
                await self._report(nc, "stopped")
                await nc.drain()

    async def _open(self, key: Key, credential: Object) -> Connection:
        instance_id = self.instance["instanceId"]
        inbox = f"_INBOX_{instance_id}_{credential['inboxNonce']}"
        nc = await key.connect(self.host.login.server, credential["jwt"], name=instance_id, inbox_prefix=inbox)
        await self._subscribe(nc)
        await self._report(nc, "ready")
        return nc

    async def _subscribe(self, nc: Connection) -> None:
        name, instance_id = token_of(self.endpoint), self.instance["instanceId"]
        for rail in ("ep", "ep.v1"):
            for route, queue in ((f"one.{name}", name), (f"all.{name}", ""), (f"inst.{name}.{instance_id}", "")):
                for command in ("describe", *self.commands):
                    prefix = f"{self.host.prefix}.{rail}.{route}.{command}."
                    await nc.subscribe(f"{prefix}>", queue, partial(self._receive, nc, rail, command, prefix))

    def _subject(self, category: str, rest: str) -> str:
        instance = f"{self.instance['instanceId']}.{self.instance['epoch']}"
        return f"{self.host.prefix}.{category}.{token_of(self.endpoint)}.{instance}.{rest}"

    async def _report(self, nc: Connection, state: str) -> None:
        status = {"state": state, "observedSpecRevision": self.descriptor["registrationRevision"]}
        await nc.request(self._subject("epr", "svc.status"), encode(status), TIMEOUT)

    async def _receive(self, nc: Connection, rail: str, command: str, prefix: str, message: Msg) -> None:
        caller = message.subject.removeprefix(prefix).split(".")
        is_request = message.subject.startswith(prefix) and len(caller) == (4 if rail == "ep" else 5)
        if not is_request or STORED_HEADERS & {name.lower() for name in message.headers or {}}:
            return
        request = decode_object(message.data)
        reply = {"v": 1, "id": request.get("id", ""), **await self._answer(command, caller[:3], request)}
        if request.get("replyExpected"):
            # The reply's subject comes from the request's, never from message.reply.
            await nc.publish(self._subject(f"{rail}.reply", ".".join(caller)), encode(reply))

    async def _answer(self, command: str, caller: list[str], request: Object) -> Object:
        """`caller` is the owner, actor and lifecycle UID in the request's subject."""
        op, bind = request.get("op"), request.get("bind", self.instance)
        if not (isinstance(op, dict) and isinstance(bind, dict) and isinstance(request.get("from"), dict)):
            return failure("bad-request", "the envelope is malformed")
        bind_refused = {"kind": "ai.cotal.ep.bind-refused"}
        if request.get("v") != 1:
            return failure("unsupported-version", "v must be 1")
        if (op.get("endpoint"), op.get("command")) != (self.endpoint, command):
            return failure("op-mismatch", "op does not match the subject")
        if request.get("class") != "ephemeral":
            return failure("class-mismatch", "the command is ephemeral")
        if request["from"].get("id") != ".".join(caller[:2]):
            return failure("sender-mismatch", "from.id is not the subject's sender")
        if bind.get("instanceId") != self.instance["instanceId"]:
            return failure("failed-precondition", "the request is bound to another instance", bind_refused)
        if bind.get("epoch") != self.instance["epoch"]:
            return failure("expired", "the request is bound to another epoch", bind_refused)
        if "target" in request:
            return failure("target-mismatch", "the command takes no target")
        try:
            allowed = await self._allowed_commands(caller)
        except (CotalError, TimeoutError, nats.errors.Error):
            logging.exception("cannot check a caller")
            return failure("unavailable", f"{self.endpoint} cannot check your permissions")
        if command == "describe":
            shown = [each for each in self.descriptor["commands"] if each["name"] in allowed]
            return {"ok": True, "data": {**self.descriptor, "commands": shown}}
        if command not in allowed:
            return failure("permission-denied", f"you may not call {self.endpoint} {command}")
        if any(op.get(name) != self.declared[command][name] for name in ("inputDigest", "outputDigest")):
            return failure("contract-mismatch", "the digests do not match the contract")
        _find_requester.set(partial(self._requester, caller, request))
        try:
            return {"ok": True, "data": await self.commands[command].handle(request.get("args"))}
        except CotalError as error:
            return failure(error.code, error.message)
        except Exception:
            logging.exception("%s failed", command)
            return failure("internal", f"{command} had an unexpected error", outcome="unknown")


def failure(code: str, message: str, *details: Object, outcome: str = "not-executed") -> Object:
    return {"ok": False, "error": {"code": code, "message": message, "outcome": outcome, "details": details}}
