"""An agent on Microsoft's Agent Framework. The second argument chooses its executor: `default` or `streaming`."""

import sys

import uvicorn
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.routes import create_agent_card_routes, create_jsonrpc_routes
from a2a.server.tasks import InMemoryTaskStore
from a2a.types import AgentCapabilities, AgentCard, AgentInterface
from agent_framework import Agent, BaseChatClient, ChatResponse, ChatResponseUpdate, Content, FunctionInvocationLayer, tool
from agent_framework.a2a import A2AExecutor
from starlette.applications import Starlette

from fake_model import PORT, look_up, refund, steps


async def updates(last):
    results = [content.result for content in last.contents if content.type == "function_result"]
    async for kind, value in steps([last.text], results or None):
        if kind == "call":
            content = Content.from_function_call(call_id="1", name=value, arguments={"order": 17})
        else:
            content = Content.from_text(value) if kind == "text" else Content.from_text_reasoning(text=value)
        yield ChatResponseUpdate(role="assistant", contents=[content])


class Model(FunctionInvocationLayer, BaseChatClient):
    def _inner_get_response(self, *, messages, stream, **_):
        async def complete():
            return ChatResponse.from_updates([update async for update in updates(messages[-1])])

        return self._build_response_stream(updates(messages[-1])) if stream else complete()


# As in the framework's documentation, the card has no protocol version.
interface = AgentInterface(url=f"http://localhost:{PORT}/", protocol_binding="JSONRPC")
card = AgentCard(name="support", capabilities=AgentCapabilities(streaming=True), supported_interfaces=[interface])
agent = Agent(client=Model(), tools=[look_up, tool(refund, approval_mode="always_require")])
executor = A2AExecutor(agent, stream=sys.argv[2] == "streaming")
handler = DefaultRequestHandler(executor, InMemoryTaskStore(), card)
uvicorn.run(Starlette(routes=[*create_agent_card_routes(card), *create_jsonrpc_routes(handler, "/")]), port=PORT)
