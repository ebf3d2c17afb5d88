"""LangGraph's own client. It uses the server's own routes, because it does not speak A2A."""

from langchain_core.messages import AIMessage
from langgraph_sdk import get_client

from caller import URL, run


async def converse(message):
    server, assistant = URL.split("/a2a/")
    client = get_client(url=server)
    thread = (await client.threads.create())["thread_id"]
    state = await client.runs.wait(thread, assistant, input={"messages": [{"role": "user", "content": message}]})
    if "__interrupt__" in state:
        [interrupt] = state["__interrupt__"]
        decision = {"type": "approve"}
        is_batched = "action_requests" in interrupt["value"]
        resume = {"decisions": [decision]} if is_batched else {interrupt["id"]: decision}
        state = await client.runs.wait(thread, assistant, command={"resume": resume})
    return str(AIMessage(state["messages"][-1]["content"]).text)


run(converse)
