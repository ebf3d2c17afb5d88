"""An agent on Google's ADK. The second argument chooses its executor: `default`, `new`, `streaming` or `new-streaming`."""

import sys

import uvicorn
from a2a.types import AgentCapabilities, AgentCard, AgentInterface
from google.adk.a2a.converters.request_converter import convert_a2a_request_to_agent_run_request
from google.adk.a2a.executor.a2a_agent_executor import A2aAgentExecutor
from google.adk.a2a.executor.config import A2aAgentExecutorConfig
from google.adk.a2a.utils.agent_to_a2a import to_a2a
from google.adk.agents import Agent
from google.adk.agents.run_config import StreamingMode
from google.adk.models import BaseLlm, LlmResponse
from google.adk.tools import FunctionTool
from google.genai.types import Content, FunctionCall, Part

from fake_model import PORT, look_up, refund, steps

MODE = sys.argv[2]


def response(*parts, partial=False):
    return LlmResponse(content=Content(role="model", parts=list(parts)), partial=partial)


class Model(BaseLlm):
    async def generate_content_async(self, llm_request, stream=False):
        last = llm_request.contents[-1].parts[-1]
        parts = []
        async for kind, value in steps([last.text], last.function_response):
            if kind == "call":
                parts.append(Part(function_call=FunctionCall(name=value, args={"order": 17})))
                continue
            thought = True if kind == "thought" else None
            if stream:
                yield response(Part(text=value, thought=thought), partial=True)
            if parts and parts[-1].thought == thought:
                parts[-1].text += value
            else:
                parts.append(Part(text=value, thought=thought))
        yield response(*parts)


def streaming_request(*args, **kwargs):
    request = convert_a2a_request_to_agent_run_request(*args, **kwargs)
    request.run_config.streaming_mode = StreamingMode.SSE
    return request


def executor(runner):
    config = A2aAgentExecutorConfig(request_converter=streaming_request) if "streaming" in MODE else None
    return A2aAgentExecutor(runner=runner, config=config, force_new_version="new" in MODE)


interface = AgentInterface(url=f"http://localhost:{PORT}", protocol_binding="JSONRPC", protocol_version="1.0")
card = AgentCard(name="support", capabilities=AgentCapabilities(streaming=True), supported_interfaces=[interface])
agent = Agent(name="support", model=Model(model="fake"), tools=[look_up, FunctionTool(refund, require_confirmation=True)])
app = to_a2a(agent, port=PORT, agent_card=None if MODE == "default" else card, agent_executor_factory=executor)
uvicorn.run(app, port=PORT)
