"""Signs in to a Cotal space, sends and receives messages, calls commands and follows actions."""

import asyncio
import base64
import json
import logging
import re
import secrets
import time
import urllib.error
import urllib.request
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import nats
import nats.js.errors
import nkeys  # type: ignore[import-untyped]
from nats.aio.client import Client as Connection
from nats.aio.msg import Msg

Object = dict[str, Any]
TIMEOUT = 20
# The end of a post's or a direct message's subject, such as chat.OWNER.ACTOR.general or inst.OWNER.ME.OWNER.ACTOR.
POST = re.compile(r"chat\.(?P<sender>\w+\.\w+)\.(?P<channel>.+)")
DIRECT_MESSAGE = re.compile(r"inst\.\w+\.\w+\.(?P<sender>\w+\.\w+)")


class CotalError(Exception):
    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code, self.message = code, message


def nonce() -> str:
    return secrets.token_hex(16)


def encode(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()


def decode_object(data: bytes) -> Object:
    """Returns an empty object for anything but a JSON object, because other clients can send any bytes."""
    with suppress(ValueError, RecursionError):
        if isinstance(value := json.loads(data), dict):
            return value
    return {}


def text_of(parts: list[Object]) -> str:
    return "\n".join(str(part.get("text")) for part in parts if part.get("kind") == "text")


def token_of(endpoint: str) -> str:
    return endpoint.replace(".", "_")


@dataclass(frozen=True)
class Login:
    """`exchange` is a URL, which needs `token_file`, or the path of a local space's exchange-SPACE.json."""

    server: str
    space: str
    actor: str
    exchange: str
    token_file: Path | None = None

    def sign_in(self) -> Object:
        return self._post("/exchange", {"space": self.space, "actor": self.actor, "idToken": self.id_token()})

    def id_token(self) -> str:
        return self.token_file.read_text().strip() if self.token_file else self._post("/dev/token", {})["idToken"]

    def url(self) -> str:
        return str(self._listener()["url"]).rstrip("/")

    def _listener(self) -> Object:
        return {"url": self.exchange} if "://" in self.exchange else decode_object(Path(self.exchange).read_bytes())

    def _post(self, path: str, body: Object) -> Object:
        headers = {"content-type": "application/json"}
        if secret := self._listener().get("capability"):
            headers["x-cotal-capability"] = secret
        request = urllib.request.Request(self.url() + path, encode(body), headers)
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
                return decode_object(response.read())
        except urllib.error.HTTPError as error:
            raise ConnectionError(f"{path} answered {error.code}: {error.read(4096).decode()}") from None


class Key:
    """A NATS user key, for a connection that serves an instance or joins a session."""

    def __init__(self) -> None:
        self._pair = nkeys.from_seed(nkeys.encode_seed(secrets.token_bytes(32), nkeys.PREFIX_BYTE_USER))
        self.public: str = self._pair.public_key.decode()

    async def connect(self, server: str, jwt: str, **options: Any) -> Connection:
        def sign(challenge: str) -> bytes:
            return base64.b64encode(self._pair.sign(challenge.encode()))

        return await nats.connect(server, user_jwt_cb=jwt.encode, signature_cb=sign, connect_timeout=TIMEOUT, **options)


@dataclass(frozen=True)
class Message:
    """`sender` is verified. A direct message has no `channel`."""

    id: str
    sender: str
    channel: str | None
    text: str
    parts: list[Object] = field(default_factory=list)
    context_id: str | None = None


class Client:
    def __init__(self, login: Login, identity: Object, nc: Connection) -> None:
        self.login, self.nc, self.js = login, nc, nc.jetstream(timeout=TIMEOUT)
        self.prefix = f"cotal.{login.space}"
        self.id = f"{identity['owner']}.{identity['actor']}"
        self.uid: str = identity["lifecycleUid"]
        self.caller = f"{self.id}.{self.uid}"
        self._from = {"id": self.id, "name": identity["actor"]}
        self._recipients: set[str] = set()

    @classmethod
    async def connect(cls, login: Login) -> "Client":
        identity, name = await asyncio.to_thread(login.sign_in), nonce()
        unused_bearers = [identity["bearer"]]
        nc = await nats.connect(
            login.server,
            name=name,
            inbox_prefix=f"_INBOX_{name}",
            connect_timeout=TIMEOUT,
            # The sentinel needs no signature, but nats.py sends a JWT only together with one.
            user_jwt_cb=identity["sentinel"].encode,
            signature_cb=lambda _: b"",
            # The broker disconnects when a bearer expires, and nats.py then asks for another.
            token=lambda: unused_bearers.pop() if unused_bearers else login.sign_in()["bearer"],
        )
        return cls(login, identity, nc)

    async def send(self, to: str, text: str) -> str:
        """Sends to `#channel` or to `owner.actor`. Returns the message's id once it is stored."""
        if not to.startswith("#") and to not in self._recipients:
            # The broker stores a direct message for any address, even one without an inbox.
            if (await self.call("delivery", "recipients", {"kind": "dm", "to": to}))["state"] == "none":
                raise CotalError("not-found", f"{to} has no inbox")
            self._recipients.add(to)
        return await self.send_parts(to, [{"kind": "text", "text": text}])

    async def send_parts(self, to: str, parts: list[Object], **fields: str) -> str:
        """`fields` are further fields of the message, such as `replyTo`."""
        if to.startswith("#"):
            subject, route = f"chat.{self.id}.{to[1:]}", {"channel": to[1:]}
        else:
            subject, route = f"inst.{to}.{self.id}", {"to": to}
        message_id = nonce()
        envelope = {"id": message_id, "ts": int(time.time() * 1000), "space": self.login.space, "from": self._from}
        body = encode({**envelope, **route, **fields, "parts": parts})
        await self.js.publish(f"{self.prefix}.{subject}", body, headers={"Nats-Msg-Id": message_id})
        return message_id

    async def join(self, channel: str) -> None:
        """From now on, the space stores a copy of each of the channel's posts for this actor."""
        frontier = (await self.js.stream_info(f"CHAT_{self.login.space}")).state.last_seq
        membership = await self.call("delivery", "durable-join", {"channel": channel, "cursor": frontier})
        if membership["state"] != "joined":
            raise CotalError("unavailable", f"the membership of {channel} is {membership['state']}")

    async def receive(self, handle: Callable[[Message], None]) -> None:
        """Handles direct messages and copies of posts until it is cancelled. A message can arrive twice."""
        async with asyncio.TaskGroup() as tasks:
            for kind in ("dm", "dlv"):
                tasks.create_task(self._consume(kind, handle))

    async def _consume(self, kind: str, handle: Callable[[Message], None]) -> None:
        async for message, stored in self.pull(kind):
            handle(message)
            await stored.ack()

    async def pull(self, kind: str) -> AsyncIterator[tuple[Message, Msg]]:
        """Yields the verified messages of the consumer `dm` or `dlv`. Acknowledge each once it is handled."""
        consumer = f"{kind}_{self.caller.replace('.', '-')}"
        inbox = await self.js.pull_subscribe_bind(consumer, f"{kind.upper()}_{self.login.space}")
        while True:
            try:
                [stored] = await inbox.fetch(1, timeout=5)
            except TimeoutError:
                continue
            if message := self._verify(stored):
                yield message, stored
            else:
                logging.warning("rejected a malformed or forged message on %s", stored.subject)
                await stored.term()

    def _verify(self, stored: Msg) -> Message | None:
        """The broker vouches for the sender in the subject, but not for the payload."""
        subject, headers = stored.subject, stored.headers or {}
        if subject == f"{self.prefix}.dlv.{self.caller}":  # A copy, which only the delivery service can write.
            subject = headers.get("Cotal-Source-Subject", "")
        rest = subject.removeprefix(f"{self.prefix}.")
        route = POST.fullmatch(rest) or DIRECT_MESSAGE.fullmatch(rest)
        if route is None or "Nats-Stream" in headers:
            return None
        body = decode_object(stored.data)
        match body:
            case {"id": str(message_id), "from": {"id": sender}, "parts": list(parts)} if sender == route["sender"]:
                parts = [part for part in parts if isinstance(part, dict)]
                channel = route.groupdict().get("channel")
                return Message(message_id, sender, channel, text_of(parts), parts, body.get("contextId"))
        return None

    async def call(self, endpoint: str, command: str, args: object = None) -> Any:
        """After a `TimeoutError`, the command may have run."""
        return await self._invoke(await self._resolve(endpoint, command), args)

    async def command(self, endpoint: str, command: str) -> Callable[[object], Awaitable[Any]]:
        """Returns a function that calls the command, for many calls with one `describe`."""
        return partial(self._invoke, await self._resolve(endpoint, command))

    async def _resolve(self, endpoint: str, command: str) -> Object:
        """Returns a request's `op`, which has the digests of the command's schemas."""
        descriptor = await self._invoke({"endpoint": endpoint, "command": "describe"}, None)
        if descriptor["protocol"]["v"] != 2:
            raise CotalError("unsupported-version", f"{endpoint} uses another version of the protocol")
        for described in descriptor["commands"] + descriptor.get("reservedCommands", []):
            if described["name"] == command:
                digests = {name: described[name] for name in ("inputDigest", "outputDigest")}
                return {"endpoint": endpoint, "command": command, **digests}
        raise CotalError("not-found", f"{endpoint} has no command {command} that you may use")

    def _request(self, op: Object, args: object) -> Object:
        request = {"v": 1, "id": nonce(), "op": op, "from": self._from, "deadlineMs": TIMEOUT * 1000}
        return request if args is None else {**request, "args": args}

    async def _invoke(self, op: Object, args: object) -> Any:
        request = {**self._request(op, args), "class": "ephemeral", "replyExpected": True}
        name, caller = token_of(op["endpoint"]), f"{self.caller}.{nonce()}"
        replies = await self.nc.subscribe(f"{self.prefix}.ep.reply.{name}.*.*.{caller}")
        try:
            await self.nc.publish(f"{self.prefix}.ep.one.{name}.{op['command']}.{caller}", encode(request))
            reply = decode_object((await replies.next_msg(TIMEOUT)).data)
        finally:
            await replies.unsubscribe()
        if reply.get("id") != request["id"]:
            raise CotalError("internal", f"{op['endpoint']} sent an invalid reply")
        if not reply["ok"]:
            raise CotalError(reply["error"]["code"], reply["error"]["message"])
        return reply.get("data")

    async def submit(self, endpoint: str, command: str, args: object, on_progress: Callable[[Any], None]) -> Any:
        """Submits an action, and returns its result. Raises an error unless it succeeds."""
        request, name = self._request(await self._resolve(endpoint, command), args), token_of(endpoint)
        request |= {"class": "journal", "replyExpected": False, "goalId": request["id"]}
        goal = f"{self.caller}.{request['id']}"

        async def report(event: Msg) -> None:
            # The broker can be made to deliver another client's message here, but under that message's own subject.
            if event.subject.startswith(f"{self.prefix}.epe.{name}."):
                on_progress(decode_object(event.data).get("data"))

        progress = await self.nc.subscribe(f"{self.prefix}.epe.{name}.*.*.goal.{goal}.progress", cb=report)
        try:
            await self.js.publish(f"{self.prefix}.epj.{name}.{command}.{self.caller}", encode(request))
            decision = await asyncio.wait_for(self._await_fact(f"{name}.dec.{goal}"), TIMEOUT)
            if decision["decision"] != "accepted":
                raise CotalError(decision["error"]["code"], decision["error"].get("detail", "the action was rejected"))
            result = await self._await_fact(f"{name}.goal.{goal}.result")
        finally:
            await progress.drain()  # type: ignore[no-untyped-call]
        if result["state"] != "succeeded":
            error = result.get("error", {})
            raise CotalError(error.get("code", result["state"]), error.get("message", "the action did not succeed"))
        return result.get("data")

    async def _await_fact(self, key: str) -> Object:
        """Returns the stored fact. A live message can be lost, so it only shortens the wait for the next read."""
        subject = f"{self.prefix}.epf.{key}"
        live = await self.nc.subscribe(subject)
        try:
            while True:
                with suppress(nats.js.errors.NotFoundError):
                    return decode_object((await self.js.get_last_msg(f"EPF_{self.login.space}", subject)).data or b"")
                with suppress(TimeoutError):
                    await live.next_msg(2)
        finally:
            await live.unsubscribe()
