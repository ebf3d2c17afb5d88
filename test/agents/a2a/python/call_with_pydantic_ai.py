"""The client of FastA2A, which is Pydantic AI's library for A2A."""

import asyncio
import uuid

from fasta2a.client import A2AClient

from caller import URL, http_client, run


def result_of(reply):
    if "error" in reply:
        raise RuntimeError(reply["error"])
    return reply["result"]


async def converse(text):
    client = A2AClient(URL, http_client=http_client())
    message = {"role": "user", "parts": [{"text": text}], "message_id": str(uuid.uuid4())}
    task = result_of(await client.send_message(message))["task"]
    while task["status"]["state"] in ("submitted", "working"):
        await asyncio.sleep(0.2)
        task = result_of(await client.get_task(task["id"]))
    if task["status"]["state"] != "completed":
        raise RuntimeError(task["status"])
    return "".join(part["text"] for artifact in task["artifacts"] for part in artifact["parts"])


run(converse)
