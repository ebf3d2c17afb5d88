"""An agent on AG2."""

import uvicorn
from ag2 import Agent, Context
from ag2.a2a import A2AServer
from ag2.events import (
    ModelMessage, ModelMessageChunk, ModelReasoning, ModelResponse, ToolCallEvent, ToolCallsEvent, ToolResultsEvent,
)
from ag2.testing import TestConfig

from fake_model import PORT, look_up, refund, steps


async def model(messages, context, **_):
    last = messages[-1]
    is_result = isinstance(last, ToolResultsEvent)
    result = last.results[0].result.parts[0].content if is_result else None
    text, calls = "", []
    async for kind, value in steps([None if is_result else last.parts[0].content], result):
        if kind == "call":
            calls.append(ToolCallEvent(name=value, arguments='{"order": 17}'))
        elif kind == "thought":
            await context.send(ModelReasoning(value))
        else:
            text += value
            await context.send(ModelMessageChunk(value))
    return ModelResponse(ModelMessage(text) if text else None, tool_calls=ToolCallsEvent(calls))


class Config(TestConfig):
    def create(self):
        return model


agent = Agent("support", config=Config(), tools=[look_up])


@agent.tool(name="refund")
async def confirmed_refund(order: int, context: Context) -> str:
    """Refunds an order, if that is approved."""
    return refund(order) if await context.input("Refund?") == "approve" else "Denied"


uvicorn.run(A2AServer(agent).build_jsonrpc(url=f"http://127.0.0.1:{PORT}"), port=PORT)
