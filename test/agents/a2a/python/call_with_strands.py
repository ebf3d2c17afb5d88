"""The A2AAgent of Strands. It always streams, and cannot continue a task."""

from a2a.client import ClientConfig
from strands.agent.a2a_agent import A2AAgent

from caller import URL, http_client, run


async def converse(message):
    result = await A2AAgent(URL, client_config=ClientConfig(httpx_client=http_client())).invoke_async(message)
    text = "".join(block["text"] for block in result.message["content"])
    if result.state["a2a_task_state"] == "failed":
        raise RuntimeError(text)
    return text


run(converse)
