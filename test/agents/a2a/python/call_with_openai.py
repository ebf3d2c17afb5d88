"""The A2AClient of the OpenAI Agents SDK. It does not stream, and takes HTTP only for the address 127.0.0.1."""

import httpx2
from a2a.types import TaskState
from agents.extensions.a2a import A2AClient

from caller import APPROVAL, HEADERS, URL, run


async def converse(message):
    url = URL.replace("localhost", "127.0.0.1")
    http = httpx2.AsyncClient(headers=HEADERS)
    client = A2AClient(rpc_url=url, card_url=f"{url}/.well-known/agent-card.json", http_client=http, timeout=120)
    task = await client.send_message(message)
    if task.status.state == TaskState.TASK_STATE_INPUT_REQUIRED:
        task = await client.continue_task(APPROVAL, task_id=task.id, context_id=task.context_id)
    if task.status.state != TaskState.TASK_STATE_COMPLETED:
        raise RuntimeError(task.status)
    return "".join(part.text for artifact in task.artifacts for part in artifact.parts)


run(converse)
