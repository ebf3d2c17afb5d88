"""A Strands agent, which speaks A2A 0.3."""

from strands import Agent
from strands.models import Model
from strands.multiagent.a2a import A2AServer

from fake_model import PORT, reply


class FakeModel(Model):
    def update_config(self, **_):
        pass

    def get_config(self):
        return {}

    def structured_output(self, *_, **__):
        raise NotImplementedError

    async def stream(self, messages, *_, **__):
        yield {"messageStart": {"role": "assistant"}}
        for character in reply([message["content"][0]["text"] for message in messages if message["role"] == "user"]):
            yield {"contentBlockDelta": {"delta": {"text": character}}}
        yield {"contentBlockStop": {}}
        yield {"messageStop": {"stopReason": "end_turn"}}


def create_agent(_context_id):
    return Agent(name="support", description="Answers tickets", model=FakeModel(), callback_handler=None)


A2AServer(agent_factory=create_agent, port=PORT).serve()
