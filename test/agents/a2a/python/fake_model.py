"""What the agents answer in place of a language model."""

import json
import re
import sys

PORT = int(sys.argv[1])


def reply(texts):
    """Classifies a ticket if it is asked for JSON, and otherwise repeats the conversation's messages."""
    if "JSON object" not in texts[-1]:
        return "".join(f"{text};" for text in texts)
    return json.dumps({"order": int(re.search(r"\d+", texts[-1])[0]), "wantsRefund": "Refund order" in texts[-1]})
