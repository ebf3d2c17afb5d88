"""Sends requests and answers them. Both sides stream the unfinished answer."""

import asyncio
import json
import logging
import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from nats.aio.msg import Msg

from client import Client, CotalError, Message, Object, decode_object, nonce

OPEN_STATES = ("waiting", "working")
POLL_SECONDS = 3
MESSAGE_ID = re.compile(r"(?P<request>req_[0-9a-f]{24})-[0-9a-f]{16}")
# Offsets count UTF-16 code units, so a draft is kept in that encoding.
UTF16, UNIT_BYTES = "utf-16-le", 2
MAX_PIECE_BYTES = 16_384 * UNIT_BYTES

Command = Callable[[object], Awaitable[Any]]


async def send_update(client: Client, to: str, update: Object) -> None:
    # With ASCII escapes, because a piece of text can end inside a character.
    await client.nc.publish(f"{client.prefix}.update.{to}.{client.id}", json.dumps(update).encode())


def updates_prefix(client: Client) -> str:
    return f"{client.prefix}.update.{client.id}."


class Draft:
    """The unfinished answer, as the request's sender has received it."""

    def __init__(self) -> None:
        self._id, self._units = "", b""

    def add(self, draft_id: str, offset: int, text: str) -> bool:
        """Returns False if earlier text is missing."""
        known, start = (self._units if draft_id == self._id else b""), offset * UNIT_BYTES
        if not 0 <= start <= len(known):
            return False
        self._id, self._units = draft_id, known + text.encode(UTF16, "surrogatepass")[len(known) - start :]
        return True

    @property
    def text(self) -> str:
        return self._units.decode(UTF16, "ignore")


async def send_request(client: Client, to: Object, parts: list[Object], on_draft: Callable[[str], None]) -> Object:
    """Returns the report of the ended request. `on_draft` gets all of the unfinished answer whenever that changes."""
    command = await client.command("delivery", "request")
    changed, draft, prefix = asyncio.Event(), Draft(), updates_prefix(client)
    report = await command({"op": "send", "key": nonce(), "to": to, "name": client.login.actor, "parts": parts})
    request_id = report["id"]
    resend = {"kind": "resend", "id": request_id}

    async def receive(message: Msg) -> None:
        update = decode_object(message.data)
        if update.get("id") != request_id:
            return
        match update:
            case {"kind": "changed"}:
                changed.set()
            case {"kind": "text", "draft": str(draft_id), "offset": int(offset), "text": str(text)}:
                if "agent" not in report or message.subject != prefix + report["agent"]:
                    return
                before = draft.text
                if not draft.add(draft_id, offset, text):
                    await send_update(client, report["agent"], resend)
                elif draft.text != before:
                    on_draft(draft.text)

    updates = await client.nc.subscribe(f"{prefix}>", cb=receive)
    try:
        agent = None
        while True:
            changed.clear()
            report = await command({"op": "status", "id": request_id})
            if report["state"] not in OPEN_STATES:
                return dict(report)
            if report.get("agent", agent) != agent:
                agent = report["agent"]
                await send_update(client, agent, resend)
            with suppress(TimeoutError):
                await asyncio.wait_for(changed.wait(), POLL_SECONDS)
    finally:
        await updates.unsubscribe()


class Answer:
    """What a handler has written so far. The sender sees the text at once, and gets `files` with the reply."""

    def __init__(self, client: Client, sender: str, request_id: str) -> None:
        self.text = ""
        self.files: list[Object] = []
        self._client, self._sender, self._request_id, self._draft_id = client, sender, request_id, nonce()

    async def write(self, text: str) -> None:
        start = len(self.text.encode(UTF16))
        self.text += text
        await self._send_from(start)

    async def receive_update(self, message: Msg) -> None:
        update = decode_object(message.data)
        is_from_sender = message.subject == updates_prefix(self._client) + self._sender
        if is_from_sender and (update.get("kind"), update.get("id")) == ("resend", self._request_id):
            await self._send_from(0)

    async def _send_from(self, first_byte: int) -> None:
        units = self.text.encode(UTF16)
        for start in range(first_byte, len(units), MAX_PIECE_BYTES):
            text = units[start : start + MAX_PIECE_BYTES].decode(UTF16, "surrogatepass")
            update = {"kind": "text", "id": self._request_id, "draft": self._draft_id, "offset": start // UNIT_BYTES}
            await send_update(self._client, self._sender, {**update, "text": text})


Handler = Callable[[Client, Message, Answer], Awaitable[None]]


async def answer_requests(client: Client, handle: Handler) -> None:
    """Answers the requests to this actor, one at a time, until it is cancelled."""
    command = await client.command("delivery", "request")
    async for message, stored in client.pull("dm"):
        match = MESSAGE_ID.fullmatch(message.id)
        if match is None or not await is_open(command, "begin", message):
            logging.warning("dropped a message from %s, which is no open request", message.sender)
            await stored.ack()
            continue
        answer = Answer(client, message.sender, match["request"])
        updates = await client.nc.subscribe(f"{updates_prefix(client)}>", cb=answer.receive_update)
        work = asyncio.create_task(reply(client, message, answer, handle))
        try:
            await supervise(work, command, message, stored)
        finally:
            work.cancel()
            await updates.unsubscribe()
        await stored.ack()
        await is_open(command, "check", message)


async def supervise(work: asyncio.Task[None], command: Command, message: Message, stored: Msg) -> None:
    """Returns when the reply is stored, or when nobody needs it any more."""
    while True:
        await asyncio.wait([work], timeout=POLL_SECONDS)
        if work.done():
            return work.result()
        await stored.in_progress()
        if not await is_open(command, "check", message):
            return


async def is_open(command: Command, op: str, message: Message) -> bool:
    try:
        report = await command({"op": op, "sender": message.sender, "messageId": message.id})
    except CotalError as error:
        if error.code == "not-found":
            return False
        raise
    return report["state"] in OPEN_STATES


async def reply(client: Client, message: Message, answer: Answer, handle: Handler) -> None:
    parts: list[Object]
    try:
        await handle(client, message, answer)
        parts = [{"kind": "text", "text": answer.text}, *answer.files]
    except Exception as error:
        parts = [{"kind": "text", "text": str(error)}, {"kind": "ai.cotal.reply", "state": "failed"}]
    context = {} if message.context_id is None else {"contextId": message.context_id}
    await client.send_parts(message.sender, parts, replyTo=message.id, **context)
