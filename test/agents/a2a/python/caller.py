"""
Runs a framework's client. The arguments are an agent's address, `whole` or `stream`, and the messages. Each message starts a
conversation, in which the client approves what it is asked. Prints the outcomes as JSON.
"""

import asyncio
import json
import os
import sys

import httpx

URL, MODE, *MESSAGES = sys.argv[1:]
STREAMS = MODE == "stream"
HEADERS = {"Authorization": f"Bearer {os.environ['A2A_TOKEN']}"}
APPROVAL = "approve"


def http_client():
    return httpx.AsyncClient(headers=HEADERS, timeout=120)


def run(converse):
    """`converse` returns the answer's text, or raises if its client reports a failure."""

    async def outcome(message):
        try:
            return {"text": await converse(message)}
        except Exception as error:
            return {"error": repr(error)}

    async def main():
        print(json.dumps(await asyncio.gather(*map(outcome, MESSAGES))))

    asyncio.run(main())
