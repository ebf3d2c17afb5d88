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
        state = await client.runs.wait(thread, assistant, command={"resume": {"decisions": [{"type": "approve"}]}})
    return str(AIMessage(state["messages"][-1]["content"]).text)


run(converse)
