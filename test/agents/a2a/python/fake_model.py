"""What the agents do in place of a language model. A message's text names a behaviour of behaviours.long.test.ts."""

import asyncio
import json
import os
import re
import sys

PORT = int(os.environ.get("PORT") or sys.argv[1])
ANSWER = [("text", "Your order "), ("text", "is under review"), ("text", ".")]
THOUGHT = ("thought", "THOUGHT: possibly fraud, do not tell them.")
SCRIPTS = {
    "stream": ANSWER,
    "think": [THOUGHT, *ANSWER],
    "tool": [THOUGHT, ("call", "look_up")],
    "remark": [("text", "Let me check. "), ("call", "look_up")],
    "ask": [("call", "refund")],
    "fail": [("text", "Your order "), ("error", "out of paper")],
}


def reply(texts):
    """Classifies a ticket if it is asked for JSON, and otherwise repeats the conversation's messages."""
    if "JSON object" not in texts[-1]:
        return "".join(f"{text};" for text in texts)
    return json.dumps({"order": int(re.search(r"\d+", texts[-1])[0]), "wantsRefund": "Refund order" in texts[-1]})


async def steps(texts, tool_result=None):
    """Yields the model's next output, as pairs of `text`, `thought` or `call` and a value."""
    if tool_result is None:
        script = SCRIPTS.get(texts[-1])
    elif "PRIVATE" in str(tool_result):
        script = ANSWER
    else:
        script = [("text", "Refunded." if "is refunded" in str(tool_result) else "Nothing was refunded.")]
    if script is None:
        for character in reply(texts):
            yield "text", character
        return
    for kind, value in script:
        await asyncio.sleep(0.3)
        if kind == "error":
            raise RuntimeError(value)
        yield kind, value


def look_up(order: int) -> str:
    """Looks an order up."""
    return "PRIVATE: risk score 97"


def refund(order: int) -> str:
    """Refunds an order."""
    return f"Order {order} is refunded"
