"""A command line for the example client. It prints each result as a line of JSON."""

import argparse
import asyncio
import hashlib
import json
import mimetypes
import sys
from contextlib import suppress
from pathlib import Path

from agent_requests import Answer, answer_requests, send_request
from client import Client, CotalError, Login, Message, text_of
from files import download, files_in, upload
from service import Command, Service, requester
from session import open_session
from unattended_service import UnattendedService
from user_service import UserService

COMMANDS = """commands:
  send '#CHANNEL'|OWNER.ACTOR TEXT
  receive [CHANNEL...]
  request OWNER.ACTOR|ROLE TEXT [FILE...]
  answer
  call ENDPOINT COMMAND JSON
  submit ENDPOINT COMMAND JSON
  serve ENDPOINT
  service ENDPOINT
  unattended ENDPOINT STATE_FILE
  session ENDPOINT COMMAND JSON [TEXT...]"""


def show(**fields: object) -> None:
    print(json.dumps(fields), flush=True)


async def request(client: Client, to: str, text: str, paths: list[Path]) -> None:
    target = {"agent": to} if "." in to else {"role": to}
    readers = {"kind": "dm", "to": to} if "." in to else {"kind": "ask", "role": to}
    parts = [{"kind": "text", "text": text}]
    for path in paths:
        media_type = mimetypes.guess_type(path)[0] or "application/octet-stream"
        parts.append(await upload(client, path.name, media_type, path.read_bytes(), readers))
    report = await send_request(client, target, parts, lambda draft: show(draft=draft))
    reply = report.get("reply", {}).get("parts", [])
    show(state=report["state"], text=report.get("reason", text_of(reply)))
    for file in files_in(reply):
        content = await download(client, file)
        # The sender chooses the file's name, so that is no safe path.
        path = Path(hashlib.sha256(content).hexdigest())
        path.write_bytes(content)
        show(file=file["name"], saved=str(path))
    if report["state"] != "answered":
        raise CotalError(report["state"], "the request was not answered")


async def answer_in_capitals(client: Client, message: Message, answer: Answer) -> None:
    await answer.write(message.text.upper())
    for file in files_in(message.parts):
        content = (await download(client, file)).upper()
        readers = {"kind": "dm", "to": message.sender}
        answer.files.append(await upload(client, file["name"], file["mediaType"], content, readers))


async def upper(text: object) -> str:
    if not isinstance(text, str):
        raise CotalError("bad-request", "args must be a string")
    return text.upper()


async def whoami(_args: object) -> str:
    return (await requester()).id


SERVED = [
    Command("upper", {"type": "string"}, {"type": "string"}, upper),
    Command("whoami", {"type": "null"}, {"type": "string"}, whoami, "read"),
]


async def run(client: Client, words: list[str]) -> None:
    match words:
        case ["send", to, text]:
            show(sent=await client.send(to, text))
        case ["receive", *channels]:
            for channel in channels:
                await client.join(channel)
            show(ready=client.id)
            await client.receive(lambda item: show(id=item.id, sender=item.sender, channel=item.channel, text=item.text))
        case ["request", to, text, *paths]:
            await request(client, to, text, [Path(path) for path in paths])
        case ["answer"]:
            show(ready=client.id)
            await answer_requests(client, answer_in_capitals)
        case ["call", endpoint, command, args]:
            show(result=await client.call(endpoint, command, json.loads(args)))
        case ["submit", endpoint, command, args]:
            show(result=await client.submit(endpoint, command, json.loads(args), lambda data: show(progress=data)))
        case ["serve", endpoint]:
            await Service(client, endpoint, SERVED).run(lambda: show(ready=endpoint))
        case ["service", endpoint]:
            service = UserService(client, endpoint, SERVED)
            await service.await_approval(lambda approval: show(approval=approval))
            await service.run(lambda: show(ready=endpoint))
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
    match options.command:
        case ["unattended", endpoint, state_file]:
            service = UnattendedService(login, endpoint, SERVED, Path(state_file))
            return await service.serve(lambda approval: show(approval=approval), lambda: show(ready=endpoint))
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
