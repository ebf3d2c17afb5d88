"""An agent on the BeeAI Framework. Its second argument is the binding: `default` for JSON-RPC, or `http_json`."""

import json
import sys
import uuid

from beeai_framework.adapters.a2a import A2AServer, A2AServerConfig
from beeai_framework.agents.requirement import RequirementAgent
from beeai_framework.backend import AssistantMessage, ChatModel, ChatModelOutput, ToolMessage, UserMessage
from beeai_framework.backend.message import MessageReasoningContent, MessageTextContent, MessageToolCallContent
from beeai_framework.tools import tool

from fake_model import PORT, look_up, refund, steps


def call_of(name, **arguments):
    return MessageToolCallContent(id=uuid.uuid4().hex, tool_name=name, args=json.dumps(arguments))


class FakeModel(ChatModel):
    model_id, provider_id = "fake", "openai"

    async def _create(self, input, _run):
        last = input.messages[-1]
        # The agent wraps a message in a template.
        texts = [message.text.split()[-1] for message in input.messages if isinstance(message, UserMessage)]
        result = last.content[0].result if isinstance(last, ToolMessage) else None
        text, thoughts, calls = "", [], []
        async for kind, value in steps(texts, result):
            if kind == "text":
                text += value
            elif kind == "thought":
                thoughts.append(MessageReasoningContent(text=value))
            else:
                calls.append(call_of(value, order=17))
        remark = [MessageTextContent(text=text)] if text and calls else []
        content = [*thoughts, *remark, *(calls or [call_of("final_answer", response=text)])]
        return ChatModelOutput(output=[AssistantMessage(content)])

    async def _create_stream(self, input, run):
        yield await self._create(input, run)

    async def clone(self):
        return FakeModel()


agent = RequirementAgent(llm=FakeModel(), tools=[tool(look_up), tool(refund)])
protocol = "jsonrpc" if sys.argv[2] == "default" else sys.argv[2]
A2AServer(config=A2AServerConfig(host="127.0.0.1", port=PORT, protocol=protocol)).register(agent).serve()
