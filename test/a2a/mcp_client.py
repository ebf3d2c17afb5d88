"""Asks a publication with the official MCP client. It retries nothing. Usage: mcp_client.py URL CA_FILE MODE"""

import asyncio
import json
import os
import ssl
import sys

import httpx2
from mcp import Client
from mcp.client.streamable_http import streamable_http_client


async def main(url, ca_file, mode):
    http = httpx2.AsyncClient(
        headers={"Authorization": f"Bearer {os.environ['COTAL_MCP_TOKEN_SUPPORT']}"},
        verify=ssl.create_default_context(cafile=ca_file),
    )

    async def on_progress(progress, total, message):
        print("progress", flush=True)

    async with http, Client(streamable_http_client(url, http_client=http), mode=mode) as client:

        async def ask(arguments, **options):
            result = await client.call_tool("ask", arguments, **options)
            reply = json.loads(result.content[0].text)
            print(reply["state"], reply["text"], "(error)" if result.is_error else "(ok)", flush=True)
            return reply

        question = await ask({"text": "ask"})
        await ask({"id": question["id"], "text": f"hold-{mode}"}, progress_callback=on_progress)
        await ask({"thread": question["thread"], "text": "thanks"})
        await ask({"text": "fail"})


asyncio.run(main(*sys.argv[1:]))
