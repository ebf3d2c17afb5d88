"""An agent on the OpenAI Agents SDK, with that SDK's A2A executor. The application decides on approvals."""

import uuid

import uvicorn
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.routes import create_agent_card_routes, create_jsonrpc_routes
from a2a.server.tasks import InMemoryTaskStore
from a2a.types import AgentCapabilities, AgentCard, AgentInterface
from agents import Agent, Model, ModelResponse, Usage, function_tool, set_tracing_disabled
from agents.extensions.a2a import A2AExecutor
from openai.types.responses import ResponseFunctionToolCall, ResponseOutputMessage, ResponseReasoningItem
from starlette.applications import Starlette

from fake_model import PORT, look_up, refund, steps


class FakeModel(Model):
    async def get_response(self, system_instructions, input, *_, **__):
        texts = [item["content"] for item in input if item.get("role") == "user"]
        text, thoughts, calls = "", [], []
        async for kind, value in steps(texts, input[-1].get("output")):
            item_id = uuid.uuid4().hex
            if kind == "text":
                text += value
            elif kind == "thought":
                summary = [{"type": "summary_text", "text": value}]
                thoughts.append(ResponseReasoningItem(id=item_id, type="reasoning", summary=summary))
            else:
                arguments = '{"order": 17}'
                calls.append(ResponseFunctionToolCall(type="function_call", call_id=item_id, name=value, arguments=arguments))
        content = [{"type": "output_text", "text": text, "annotations": []}]
        message = ResponseOutputMessage(id=item_id, type="message", role="assistant", status="completed", content=content)
        return ModelResponse(output=[*thoughts, *([message] if text else []), *calls], usage=Usage(), response_id=None)

    def stream_response(self, *_, **__):
        raise NotImplementedError


class Approvals:
    def __init__(self):
        self.paused = {}

    async def save(self, request, state):
        self.paused[request.task_id] = state

    async def claim(self, request):
        state = self.paused.pop(request.task_id)
        for call in state.get_interruptions():
            (state.approve if request.get_user_input() == "approve" else state.reject)(call)
        return state


set_tracing_disabled(True)
agent = Agent("support", model=FakeModel(), tools=[function_tool(look_up), function_tool(refund, needs_approval=True)])
interface = AgentInterface(url=f"http://127.0.0.1:{PORT}", protocol_binding="JSONRPC", protocol_version="1.0")
card = AgentCard(
    name="support",
    description="Answers tickets",
    version="1",
    capabilities=AgentCapabilities(streaming=True),
    supported_interfaces=[interface],
)
handler = DefaultRequestHandler(A2AExecutor(agent, approvals=Approvals()), InMemoryTaskStore(), card)
uvicorn.run(Starlette(routes=[*create_agent_card_routes(card), *create_jsonrpc_routes(handler, "/")]), port=PORT)
