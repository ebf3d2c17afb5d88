"""Serves an unattended service: a user-owned service that registers over HTTP, and then needs no sign-in."""

import asyncio
import itertools
import json
import logging
import os
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from http.client import HTTPException
from pathlib import Path

import nats
from nats.aio.client import Client as Connection

from client import TIMEOUT, Client, CotalError, Login, Object, decode_object, encode, nonce
from service import Command
from user_service import UserService

ROUTE = "/service-endpoint-authority"
# Until the service is registered, its address may be wrong. Afterwards it waits without a limit.
FIRST_ATTEMPTS = 30
MAX_DELAY = 10
RECONNECT_DELAY = 2
# After these denials, the same request can still succeed.
TEMPORARY = {"registration-pending", "expired"}
STATES = {"approval-required", "registered", "credential", "ready"}
# The codes of the errors that come from the auth service itself, and that a repeat would get again.
REFUSALS = {"bad-request", "unauthenticated", "permission-denied", "not-found", "failed-precondition"}


class UnattendedService(UserService):
    def __init__(self, login: Login, endpoint: str, commands: list[Command], state_file: Path) -> None:
        """`state_file` gets a secret. Run only one process with it, and delete it when you change the commands."""
        self._prepare(endpoint, commands, revision=1)
        self.login, self.state_file = login, state_file
        self.state: Object = json.loads(state_file.read_text()) if state_file.exists() else {}

    async def serve(self, on_proposal: Callable[[str], None], on_connected: Callable[[], None]) -> None:
        """Serves until this is cancelled or a renewal is denied. Each access token gets a new connection."""
        if "witness" not in self.state:
            await self._register_over_http(on_proposal)
        witness = self.state["witness"]
        self.instance = {"instanceId": witness["instanceId"], "epoch": witness["processEpoch"]}
        self.descriptor["registrationRevision"] = witness["registrationRevision"]
        nc: Connection | None = None
        try:
            while True:
                tokens = await self._renew()
                try:
                    previous, nc = nc, await self._connect(tokens)
                except (OSError, nats.errors.Error) as error:
                    # The broker also rejects a valid token if the auth service does not answer in time.
                    logging.warning("cannot connect to the broker: %r", error)
                    await asyncio.sleep(RECONNECT_DELAY)
                    continue
                await self._request("ready", "access", tokens["accessToken"], witness=witness)
                if previous and previous.is_connected:
                    await previous.drain()
                on_connected()
                await self._until_due(nc, tokens["accessExpiresAt"])
        finally:
            if nc and nc.is_connected:
                await self._report(nc, "stopped")
                await nc.drain()

    async def _register_over_http(self, on_proposal: Callable[[str], None]) -> None:
        if not self.state:
            info = await self._send(None)
            # One id serves every operation. It is stored before it is sent, so that a restart repeats the request.
            self._store(accountPublicKey=info["accountPublicKey"], requestId=nonce())
        fields = {**self.contract(), "expected": {"state": "any"}}
        answer = await self._request("register", "idp", self.login.id_token(), **fields)
        if answer["state"] == "approval-required":
            on_proposal(answer["approval"])
        while answer["state"] == "approval-required":
            await asyncio.sleep(2)
            answer = await self._request("register", "idp", self.login.id_token(), **fields)
        self._store(witness=answer["witness"])

    async def _renew(self) -> Object:
        witness = self.state["witness"]
        tokens: Object | None = None
        if "renewalProof" in self.state:
            try:
                tokens = await self._request("renew", "renewal", self.state["renewalProof"], witness=witness)
            except CotalError as error:
                # These reasons come with status 401: the proof has expired, or its key was rotated.
                if not error.code.startswith("proof-"):
                    raise
        if tokens is None:
            tokens = await self._request("activate", "idp", self.login.id_token(), witness=witness)
        self._store(renewalProof=tokens["renewalProof"])
        return tokens

    async def _connect(self, tokens: Object) -> Connection:
        witness = tokens["witness"]
        name = f"{witness['instanceId']}_{nonce()}"
        nc = await nats.connect(
            self.login.server,
            name=name,
            inbox_prefix=f"_INBOX_{name}",
            connect_timeout=TIMEOUT,
            allow_reconnect=False,
            user_jwt_cb=tokens["sentinel"].encode,
            signature_cb=lambda _: b"",
            token=tokens["accessToken"],
        )
        # The instance asks for each caller's view itself, under the identity in its witness.
        self.host = Client(self.login, witness, nc)
        await self._subscribe(nc)
        await nc.flush(TIMEOUT)
        return nc

    @staticmethod
    async def _until_due(nc: Connection, expires: int) -> None:
        """Waits for half of the token's lifetime, or until the connection has ended."""
        due = (time.time() + expires) / 2
        while nc.is_connected and time.time() < due:
            await asyncio.sleep(0.5)

    async def _request(self, operation: str, kind: str, token: str, **fields: object) -> Object:
        request = {"operation": operation, "space": self.login.space, "endpoint": self.endpoint, "name": "default"}
        request |= {name: self.state[name] for name in ("accountPublicKey", "requestId")}
        return await self._send({"v": 1, "proof": {"kind": kind, "token": token}, "request": request | fields})

    async def _send(self, body: Object | None) -> Object:
        """Repeats the request until Cotal answers it, which is safe because its id stays the same."""
        for attempt in itertools.count(1):
            try:
                status, answer = await asyncio.to_thread(self._send_once, body)
            except (OSError, HTTPException) as error:
                logging.warning("no answer from %s: %s", ROUTE, error)
            else:
                # A proxy can send any status, so only the body shows that an answer is Cotal's.
                if status < 300 and (answer.get("state") in STATES or "accountPublicKey" in answer):
                    return answer
                self._raise_if_refused(answer)
                logging.warning("%s answered %s: %s", ROUTE, status, answer.get("error"))
            if attempt >= FIRST_ATTEMPTS and "witness" not in self.state:
                break
            await asyncio.sleep(min(1 + attempt // 10, MAX_DELAY))
        raise CotalError("unavailable", f"gave up on {ROUTE} after {FIRST_ATTEMPTS} attempts")

    @staticmethod
    def _raise_if_refused(answer: Object) -> None:
        reason = str(answer.get("reason"))
        if reason == "no-route":
            advice = "the operator must set COTAL_AUTH_SERVICE_ENDPOINTS=true, in a version after 0.8.0"
            raise CotalError("unimplemented", f"this space does not run unattended services; {advice}")
        is_denied = answer.get("state") == "denied" and reason not in TEMPORARY
        if is_denied or (str(answer.get("code")) in REFUSALS and "next" in answer):
            raise CotalError(reason, f"{answer.get('error')}; {answer.get('next')}")

    def _send_once(self, body: Object | None) -> tuple[int, Object]:
        data = None if body is None else encode(body)
        request = urllib.request.Request(self.login.url() + ROUTE, data, {"content-type": "application/json"})
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return response.status, decode_object(response.read())
        except urllib.error.HTTPError as error:
            return error.code, decode_object(error.read())

    def _store(self, **fields: object) -> None:
        """Replaces the file in one step, with one that only this user can read."""
        self.state |= fields
        temporary = self.state_file.with_name(f"{self.state_file.name}.{nonce()}")
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            json.dump(self.state, file)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self.state_file)
