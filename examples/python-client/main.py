"""A command line for the example client. It prints each result as a line of JSON."""

import argparse
import asyncio
import json
import sys
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from client import Client, CotalError, Login
from service import Service
from session import open_session

COMMANDS = """commands:
  send '#CHANNEL'|OWNER.ACTOR TEXT
  receive [CHANNEL...]
  call ENDPOINT COMMAND JSON
  submit ENDPOINT COMMAND JSON
  serve ENDPOINT
  session ENDPOINT COMMAND JSON [TEXT...]"""


def show(**fields: object) -> None:
    print(json.dumps(fields), flush=True)


async def run(client: Client, words: list[str]) -> None:
    match words:
        case ["send", to, text]:
            show(sent=await client.send(to, text))
        case ["receive", *channels]:
            for channel in channels:
                await client.join(channel)
            show(ready=client.id)
            await client.receive(lambda message: show(**asdict(message)))
        case ["call", endpoint, command, args]:
            show(result=await client.call(endpoint, command, json.loads(args)))
        case ["submit", endpoint, command, args]:
            show(result=await client.submit(endpoint, command, json.loads(args), lambda data: show(progress=data)))
        case ["serve", endpoint]:
            await Service(client, endpoint, "upper", str.upper).run(lambda: show(ready=endpoint))
        case ["session", endpoint, command, args, *texts]:
            async with open_session(client, endpoint, command, json.loads(args)) as session:
                # With texts, it prints one answer to each. Without, it prints everything until the session ends.
                messages = aiter(session)
                for text in texts:
                    await session.send(text)
                    show(message=await anext(messages))
                if not texts:
                    async for message in messages:
                        show(message=message)
        case _:
            raise CotalError("bad-request", COMMANDS)


async def main() -> None:
    parser = argparse.ArgumentParser(epilog=COMMANDS, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="nats://127.0.0.1:4222")
    parser.add_argument("--space", default="main")
    parser.add_argument("--actor", default="python")
    parser.add_argument("--exchange", required=True, help="the exchange's URL, or a local space's exchange-SPACE.json")
    parser.add_argument("--token-file", type=Path, help="a file that has your ID token")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    login = Login(options.server, options.space, options.actor, options.exchange, options.token_file)
    client = await Client.connect(login)
    try:
        await run(client, options.command)
    finally:
        await client.nc.close()


if __name__ == "__main__":
    try:
        with suppress(KeyboardInterrupt):
            asyncio.run(main())
    except StopAsyncIteration:
        sys.exit("the endpoint closed the session without an answer")
    except (CotalError, OSError) as error:
        sys.exit(str(error) or "no answer in time; the request may still take effect")
