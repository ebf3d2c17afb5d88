"""A Pydantic AI agent. Its card keeps the library's default address, which has another port."""

import uvicorn
from fasta2a.pydantic_ai import agent_to_a2a
from pydantic_ai import Agent
from pydantic_ai.messages import ModelResponse, TextPart
from pydantic_ai.models.function import FunctionModel

from fake_model import PORT, reply


def answer(messages):
    return reply([part.content for message in messages for part in message.parts if part.part_kind == "user-prompt"])


async def stream(messages, _info):
    for character in answer(messages):
        yield character


model = FunctionModel(lambda messages, _info: ModelResponse(parts=[TextPart(answer(messages))]), stream_function=stream)
uvicorn.run(agent_to_a2a(Agent(model)), port=PORT)
