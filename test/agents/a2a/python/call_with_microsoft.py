"""The A2AAgent of Microsoft's Agent Framework."""

from a2a.client import A2ACardResolver
from a2a.types import TaskState
from agent_framework.a2a import A2AAgent

from caller import APPROVAL, STREAMS, URL, http_client, run


async def converse(message):
    http = http_client()
    agent = A2AAgent(agent_card=await A2ACardResolver(http, URL).get_agent_card(), http_client=http)
    session = agent.create_session()

    async def send(text):
        result = agent.run(text, session=session, stream=STREAMS)
        return await (result.get_final_response() if STREAMS else result)

    response = await send(message)
    if response.user_input_requests:
        response = await send(APPROVAL)
    if session.service_session_id["task_state"] == TaskState.TASK_STATE_FAILED:
        raise RuntimeError(response.text)
    return response.text


run(converse)
