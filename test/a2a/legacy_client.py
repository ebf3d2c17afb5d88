"""Sends one message with the official client of A2A 0.3."""
import asyncio
import os
import sys

import httpx
from a2a.client import A2ACardResolver, ClientConfig, ClientFactory, create_text_message_object


async def main():
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {os.environ['A2A_TOKEN']}"}, timeout=60)
    card = await A2ACardResolver(http, sys.argv[1]).get_agent_card()
    client = ClientFactory(ClientConfig(httpx_client=http)).create(card)
    task, _ = [event async for event in client.send_message(create_text_message_object(content="hello"))][-1]
    print(task.status.state.value, task.artifacts[0].parts[0].root.text)


asyncio.run(main())
