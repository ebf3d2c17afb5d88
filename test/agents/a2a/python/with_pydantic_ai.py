"""A Pydantic AI agent. Its card keeps the library's default address, which has another port."""

import uvicorn
from fasta2a.pydantic_ai import agent_to_a2a
from pydantic_ai import Agent, Tool
from pydantic_ai.models.function import DeltaThinkingPart, DeltaToolCall, FunctionModel

from fake_model import PORT, look_up, refund, steps


async def stream(messages, _info):
    texts = [part.content for message in messages for part in message.parts if part.part_kind == "user-prompt"]
    last = messages[-1].parts[-1]
    async for kind, value in steps(texts, last.content if last.part_kind == "tool-return" else None):
        if kind == "text":
            yield value
        elif kind == "thought":
            yield {0: DeltaThinkingPart(content=value)}
        else:
            yield {1: DeltaToolCall(name=value, json_args='{"order": 17}')}


agent = Agent(FunctionModel(stream_function=stream), tools=[look_up, Tool(refund, requires_approval=True)])
uvicorn.run(agent_to_a2a(agent), port=PORT)
