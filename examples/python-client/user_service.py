"""Serves a user-owned service: an endpoint that its owner approves, and whose callers its owner chooses."""

import asyncio
from collections.abc import Callable, Collection
from typing import Any

from client import CotalError, Object
from service import Service


class UserService(Service):
    async def await_approval(self, on_proposal: Callable[[str], None], name: str = "default") -> None:
        """Call this before `run`. `on_proposal` gets the id for `cotal approve`, unless the service is approved."""
        [status] = (await self._ask("propose", endpoint=self.endpoint, name=name, **self.contract()))["services"]
        self.instance = {"instanceId": status["instanceId"]}
        if status["state"] == "proposed":
            on_proposal(status["approval"])
        while status["state"] == "proposed":
            await asyncio.sleep(1)
            [status] = (await self._ask("status", instanceId=status["instanceId"]))["services"]
        if status["state"] not in ("approved", "ready", "stopped"):
            raise CotalError("permission-denied", f"the proposal for {self.endpoint} is {status['state']}")

    async def _ask(self, op: str, **args: object) -> Any:
        return await self.host.call("provisioner", "service", {"op": op, **args})

    async def _register(self, request: Object) -> Any:
        return (await self._ask("register", instanceId=self.instance["instanceId"], request=request))["registration"]

    async def _allowed_commands(self, caller: list[str]) -> Collection[str]:
        """The broker lets a removed caller send until it reconnects, so the service must ask about every call."""
        owner, actor, uid = caller
        who = {"owner": owner, "actor": actor, "uid": uid}
        view = (await self._ask("view", instanceId=self.instance["instanceId"], caller=who))["view"]
        # These two capabilities from the operator cover every command that is declared without a `capability`.
        is_granted = {self.endpoint, f"{self.endpoint}@all"} & set(view["capabilities"])
        return self.commands if is_granted else view["commands"]
