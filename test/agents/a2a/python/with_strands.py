"""A Strands agent, which speaks A2A 0.3."""

from strands import Agent, ToolContext, tool
from strands.models import Model
from strands.multiagent.a2a import A2AServer

from fake_model import PORT, look_up, refund, steps


@tool(name="refund", context=True)
def confirmed_refund(order: int, tool_context: ToolContext) -> str:
    """Refunds an order, if that is approved."""
    return refund(order) if tool_context.interrupt("confirm", reason="Refund?") == "approve" else "Denied"


class FakeModel(Model):
    def update_config(self, **_):
        pass

    def get_config(self):
        return {}

    def structured_output(self, *_, **__):
        raise NotImplementedError

    async def stream(self, messages, *_, **__):
        blocks = [message["content"][0] for message in messages if message["role"] == "user"]
        yield {"messageStart": {"role": "assistant"}}
        last_kind = None
        async for kind, value in steps([block.get("text") for block in blocks], blocks[-1].get("toolResult")):
            if last_kind not in (None, kind):
                yield {"contentBlockStop": {}}
            last_kind = kind
            if kind == "call":
                yield {"contentBlockStart": {"start": {"toolUse": {"toolUseId": "1", "name": value}}}}
            deltas = {
                "text": {"text": value},
                "thought": {"reasoningContent": {"text": value}},
                "call": {"toolUse": {"input": '{"order": 17}'}},
            }
            yield {"contentBlockDelta": {"delta": deltas[kind]}}
        yield {"contentBlockStop": {}}
        yield {"messageStop": {"stopReason": "tool_use" if last_kind == "call" else "end_turn"}}


def create_agent(_context_id):
    tools = [tool(look_up), confirmed_refund]
    return Agent(name="support", description="Answers tickets", model=FakeModel(), tools=tools, callback_handler=None)


A2AServer(agent_factory=create_agent, port=PORT).serve()
