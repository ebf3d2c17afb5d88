"""An agent on the official Python SDK of A2A."""

import uvicorn
from a2a.helpers import new_task_from_user_message, new_text_part
from a2a.server.agent_execution import AgentExecutor
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.routes import create_agent_card_routes, create_jsonrpc_routes
from a2a.server.tasks import InMemoryTaskStore, TaskUpdater
from a2a.types import AgentCapabilities, AgentCard, AgentInterface
from starlette.applications import Starlette

from fake_model import PORT, reply

conversations = {}


class Executor(AgentExecutor):
    async def execute(self, context, event_queue):
        await event_queue.enqueue_event(context.current_task or new_task_from_user_message(context.message))
        task = TaskUpdater(event_queue, context.task_id, context.context_id)
        texts = conversations.setdefault(context.context_id, [])
        texts.append(context.get_user_input())
        if texts[-1] == "question":
            return await task.requires_input(task.new_agent_message([new_text_part("Which order?")]))
        await task.add_artifact([new_text_part(reply(texts))])
        await task.complete()

    async def cancel(self, context, event_queue):
        await TaskUpdater(event_queue, context.task_id, context.context_id).cancel()


interface = AgentInterface(url=f"http://127.0.0.1:{PORT}", protocol_binding="JSONRPC", protocol_version="1.0")
card = AgentCard(name="support", capabilities=AgentCapabilities(streaming=True), supported_interfaces=[interface])
handler = DefaultRequestHandler(Executor(), InMemoryTaskStore(), card)
uvicorn.run(Starlette(routes=[*create_agent_card_routes(card), *create_jsonrpc_routes(handler, "/")]), port=PORT)
