"""The A2AAgent of the BeeAI Framework."""

from beeai_framework.adapters.a2a.agents import A2AAgent
from beeai_framework.memory import UnconstrainedMemory

from caller import APPROVAL, STREAMS, URL, http_client, run


async def converse(message):
    agent = A2AAgent(url=URL, memory=UnconstrainedMemory())
    output = await agent.run(message, httpx_client=http_client(), streaming=STREAMS)
    # It remembers the task only while that waits for input, and has no public property for this.
    if agent._task_id is not None:
        output = await agent.run(APPROVAL, httpx_client=http_client(), streaming=STREAMS)
    return output.last_message.text


run(converse)
