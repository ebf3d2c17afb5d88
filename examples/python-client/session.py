"""Opens a session: a two-way stream of JSON messages with an endpoint."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

from nats.aio.client import Client as Connection
from nats.aio.msg import Msg

from client import Client, CotalError, Key, Object, decode_object, encode

MAX_SILENT_SECONDS = 15
MAX_MESSAGE_BYTES = 32_768


class Session:
    def __init__(self, nc: Connection, grant: Object) -> None:
        self._nc, self._subject, self._window = nc, grant["subjects"]["in"], int(grant["window"])
        self._unread: deque[Object] = deque()
        self._changed = asyncio.Event()
        self._sent = self._consumed = self._silent_seconds = 0
        self._may_send_up_to = 0  # Stays 0 until the endpoint is known to be subscribed.
        self._end_reason: str | None = None

    async def send(self, message: object) -> None:
        """Waits while the endpoint has a full window of unread messages."""
        if len(encode(message)) > MAX_MESSAGE_BYTES:
            raise CotalError("bad-request", f"a message can have at most {MAX_MESSAGE_BYTES} bytes")
        await self._until(lambda: self._sent < self._may_send_up_to)
        if self._end_reason:
            raise CotalError("unavailable", f"the session has ended: {self._end_reason}")
        self._sent += 1
        await self._publish({"k": "message", "data": message, "seq": self._sent})

    async def __aiter__(self) -> AsyncIterator[Any]:
        """Ends without an error only if a side has closed the session."""
        while True:
            await self._until(lambda: bool(self._unread))
            if not self._unread:
                break
            frame = self._unread.popleft()
            self._consumed += 1
            await self._acknowledge()
            if frame["k"] == "error":
                raise CotalError(frame["code"], frame["message"])
            yield frame["data"]
        if self._end_reason != "closed":
            raise CotalError("unavailable", f"the session has ended: {self._end_reason}")

    async def close(self) -> None:
        await self._acknowledge()
        await self._publish({"k": "end", "reason": "closed"})
        self._end("closed")

    async def receive_frame(self, message: Msg) -> None:
        frame, received = decode_object(message.data), self._consumed + len(self._unread)
        if "k" not in frame or self._end_reason:
            return
        self._silent_seconds = 0
        match frame:
            case {"k": "message" | "error", "seq": seq} if seq == received + 1 and len(self._unread) < self._window:
                self._unread.append(frame)
            case {"k": "ack", "consumed": int(consumed), "sent": sent} if sent == received:
                self._may_send_up_to = consumed + self._window
            case {"k": "end", "reason": str(reason)}:
                self._end(reason)
            case _:
                self._end("a frame was lost or malformed")
        self._changed.set()

    async def send_heartbeats(self) -> None:
        while self._silent_seconds <= MAX_SILENT_SECONDS and not self._nc.is_closed:
            await self._acknowledge()
            await asyncio.sleep(1)
            self._silent_seconds += 1
        self._end("disconnected")

    async def _acknowledge(self) -> None:
        await self._publish({"k": "ack", "consumed": self._consumed, "sent": self._sent})

    async def _publish(self, frame: Object) -> None:
        if not self._end_reason and not self._nc.is_closed:
            await self._nc.publish(self._subject, encode(frame))

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not (condition() or self._end_reason):
            self._changed.clear()
            await self._changed.wait()

    def _end(self, reason: str) -> None:
        self._end_reason = self._end_reason or reason
        self._changed.set()


@asynccontextmanager
async def open_session(client: Client, endpoint: str, command: str, args: Object) -> AsyncIterator[Session]:
    key = Key()
    offer = await client.call(endpoint, command, {**args, "userKey": key.public})
    options = {"name": "delegated", "inbox_prefix": f"_INBOX_{client.uid}_{key.public}", "allow_reconnect": False}
    nc = await key.connect(client.login.server, offer["sentinel"], **options)
    session = Session(nc, offer["grant"])
    await nc.subscribe(offer["grant"]["subjects"]["out"], cb=session.receive_frame)
    heartbeats = asyncio.create_task(session.send_heartbeats())
    try:
        yield session
        # After an exception there is no `end`, so that the endpoint does not take the session for complete.
        await session.close()
    finally:
        heartbeats.cancel()
        await nc.close()
