"""An AG2 agent whose model is a remote agent."""

from ag2 import Agent
from ag2.a2a import A2AConfig

from caller import APPROVAL, HEADERS, STREAMS, URL, run


async def converse(message):
    config = A2AConfig(card_url=URL, headers=HEADERS, streaming=STREAMS)
    return (await Agent("remote", config=config, hitl_hook=lambda _question: APPROVAL).ask(message)).body


run(converse)
