"""A web application that asks the team, and streams the answer as lines of JSON."""

import json
import logging
import os
import uuid
from collections.abc import AsyncIterator
from pathlib import Path

import httpx
from a2a.client import ClientConfig, create_client
from a2a.types import Message, Part, Role, SendMessageRequest, TaskState
from fastapi import FastAPI
from fastapi.responses import StreamingResponse
from pydantic import BaseModel

URL = os.environ.get("SUPPORT_URL", "http://127.0.0.1:7880/a2a/support")
TOKEN = "{owner}.{actor}.{secret}".format(**json.loads(Path("web.secret").read_text()))
STATES = {TaskState.TASK_STATE_COMPLETED: "answered", TaskState.TASK_STATE_INPUT_REQUIRED: "needs-input"}
OPEN_STATES = (TaskState.TASK_STATE_SUBMITTED, TaskState.TASK_STATE_WORKING)

app = FastAPI()


class Question(BaseModel):
    text: str
    thread: str | None = None
    # Set to reply to a question of the agent.
    task: str | None = None


async def ask_team(question: Question) -> AsyncIterator[dict[str, object]]:
    message = Message(message_id=str(uuid.uuid4()), role=Role.ROLE_USER, parts=[Part(text=question.text)])
    message.context_id, message.task_id = question.thread or "", question.task or ""
    shown = ""
    async with httpx.AsyncClient(headers={"Authorization": f"Bearer {TOKEN}"}, timeout=60) as http:
        client = await create_client(URL, ClientConfig(httpx_client=http))
        async for event in client.send_message(SendMessageRequest(message=message)):
            if event.HasField("artifact_update"):
                # An update without `append` replaces the text, and the last one repeats all of it.
                update = event.artifact_update
                text = (shown if update.append else "") + "".join(part.text for part in update.artifact.parts)
                if not text.startswith(shown):
                    yield {"replace": text}
                elif text != shown:
                    yield {"append": text[len(shown) :]}
                shown = text
            elif event.HasField("status_update") and event.status_update.status.state not in OPEN_STATES:
                update = event.status_update
                remark = "".join(part.text for part in update.status.message.parts)
                state = STATES.get(update.status.state, "failed")
                yield {"state": state, "remark": remark, "thread": update.context_id, "task": update.task_id}
                return
    raise ConnectionError("the stream ended before the answer")


async def lines_for(question: Question) -> AsyncIterator[str]:
    """The status 200 has been sent by now, so the last line says how the request has ended."""
    try:
        async for event in ask_team(question):
            yield json.dumps(event) + "\n"
    except Exception:
        logging.exception("cannot ask the team")
        yield json.dumps({"state": "unknown", "remark": "The call to the team failed."}) + "\n"


@app.post("/ask")
def ask(question: Question) -> StreamingResponse:
    return StreamingResponse(lines_for(question), media_type="application/x-ndjson")
