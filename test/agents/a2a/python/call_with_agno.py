"""Agno's RemoteAgent. Its default routes are those of its own server, and `json-rpc` is for all others."""

from agno.agent import RemoteAgent

from caller import HEADERS, STREAMS, URL, run


async def converse(message):
    protocol = "rest" if "/a2a/agents/" in URL else "json-rpc"
    agent = RemoteAgent(URL, "support", protocol="a2a", a2a_protocol=protocol)
    result = agent.arun(message, stream=STREAMS, auth_token=HEADERS["Authorization"].split()[1])
    return ([event async for event in result][-1] if STREAMS else await result).content


run(converse)
