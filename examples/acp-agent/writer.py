"""An agent in Python, on the official ACP library. A template stands in for a language model.

Cotal opens a session for each thread, so the agent only has to keep its sessions apart. To run it, in this directory:

    python3 -m venv .venv && .venv/bin/pip install --requirement requirements.txt
    cotal up --detach --personas .
    cotal spawn writer
    cotal ask writer "Your order is on its way." --thread ticket-1 --wait
"""

import asyncio
import json
from uuid import uuid4

import acp
from acp.schema import AgentMessageChunk, TextContentBlock


def text_of(prompt):
    """A prompt ends with the request as a JSON line. A long request has several."""
    lines = prompt[-1].text.split("\n")
    return "".join(json.loads(line)["text"] for line in lines if line.startswith('{"kind":'))


class Writer:
    def __init__(self):
        self.greeted = set()
        self.cancelled = set()

    def on_connect(self, client):
        self.client = client

    async def initialize(self, protocol_version, **_):
        return acp.InitializeResponse(protocol_version=protocol_version)

    async def new_session(self, **_):
        return acp.NewSessionResponse(session_id=uuid4().hex)

    async def cancel(self, session_id, **_):
        self.cancelled.add(session_id)

    async def prompt(self, session_id, prompt, **_):
        self.cancelled.discard(session_id)
        greeting = "One more thing:" if session_id in self.greeted else "Thank you for writing."
        self.greeted.add(session_id)
        for word in f"{greeting} {text_of(prompt)}".split():
            if session_id in self.cancelled:
                return acp.PromptResponse(stop_reason="cancelled")
            chunk = AgentMessageChunk(content=TextContentBlock(text=f"{word} "))
            await self.client.session_update(session_id=session_id, update=chunk)
            await asyncio.sleep(0.05)
        return acp.PromptResponse(stop_reason="end_turn")


asyncio.run(acp.run_agent(Writer()))
