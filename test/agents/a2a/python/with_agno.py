"""An agent on Agno, which serves it at /a2a/agents/support."""

import uvicorn
from agno.agent import Agent
from agno.db.in_memory import InMemoryDb
from agno.models.base import Model
from agno.models.response import ModelResponse
from agno.os import AgentOS
from agno.tools import tool

from fake_model import PORT, look_up, refund, steps


class FakeModel(Model):
    async def ainvoke_stream(self, messages, **_):
        last = messages[-1]
        async for kind, value in steps([last.content], last.content if last.role == "tool" else None):
            if kind == "call":
                call = {"id": "1", "type": "function", "function": {"name": value, "arguments": '{"order": 17}'}}
                yield ModelResponse(role="assistant", tool_calls=[call])
            else:
                yield ModelResponse(role="assistant", **{"content" if kind == "text" else "reasoning_content": value})

    async def ainvoke(self, messages, **_):
        pieces = [piece async for piece in self.ainvoke_stream(messages)]
        return ModelResponse(
            role="assistant",
            content="".join(piece.content or "" for piece in pieces) or None,
            reasoning_content="".join(piece.reasoning_content or "" for piece in pieces) or None,
            tool_calls=[call for piece in pieces for call in piece.tool_calls],
        )

    def invoke(self, *_, **__):
        raise NotImplementedError

    invoke_stream = invoke

    def _parse_provider_response(self, response, **_):
        return response

    def _parse_provider_response_delta(self, response):
        return response


tools = [look_up, tool(requires_confirmation=True)(refund)]
agent = Agent(id="support", name="support", model=FakeModel(id="fake"), tools=tools, db=InMemoryDb(), telemetry=False)
uvicorn.run(AgentOS(agents=[agent], a2a_interface=True, telemetry=False).get_app(), port=PORT)
