"""Uses the agent of support.ts through the official client. Prints its results, and what the test must do next."""
import asyncio
import os
import sys
import uuid

import httpx
from a2a.client import A2AClientError, ClientConfig, create_client
from a2a.types import (
    CancelTaskRequest, GetTaskRequest, Message, Part, Role, SendMessageRequest, SubscribeToTaskRequest, TaskState,
)


def request(text, **fields):
    message = Message(message_id=str(uuid.uuid4()), role=Role.ROLE_USER, parts=[Part(text=text)], **fields)
    return SendMessageRequest(message=message)


async def read(events, release=None):
    """Returns the answer's text after each change, and the last state."""
    pieces = []
    async for event in events:
        update = event.artifact_update
        text = (pieces[-1] if update.append else "") + "".join(part.text for part in update.artifact.parts)
        if text and [text] != pieces[-1:]:
            pieces.append(text)
        if pieces and release:
            print("release", release)
    return pieces, TaskState.Name(event.status_update.status.state)


async def first_piece(events):
    """Returns the task's id once its answer has begun."""
    async for event in events:
        if event.HasField("artifact_update"):
            return event.artifact_update.task_id


async def main():
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {os.environ['A2A_TOKEN']}"}, timeout=60)
    client = await create_client(sys.argv[1], ClientConfig(httpx_client=http))
    print("streamed:", *await read(client.send_message(request("hold-stream")), "hold-stream"))

    asked = [event async for event in client.send_message(request("ask"))][-1].status_update
    print("asked:", asked.status.message.parts[0].text, TaskState.Name(asked.status.state))
    print("answered:", *await read(client.send_message(request("17", task_id=asked.task_id))))

    events = client.send_message(request("hold-cancel"))
    task = await client.cancel_task(CancelTaskRequest(id=await first_piece(events)))
    print("cancelled:", TaskState.Name(task.status.state), (await read(events))[1])

    interrupted = request("hold-crash")
    events = client.send_message(interrupted)
    task_id = await first_piece(events)
    print("crash")
    try:
        await read(events)
    except A2AClientError:
        print("the stream broke")
    await asyncio.to_thread(sys.stdin.readline)
    print("resumed:", *await read(client.subscribe(SubscribeToTaskRequest(id=task_id)), "hold-crash"))
    print("stored:", (await client.get_task(GetTaskRequest(id=task_id))).artifacts[0].parts[0].text)
    print("repeated:", *await read(client.send_message(interrupted)))


asyncio.run(main())
