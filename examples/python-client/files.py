"""Uploads and downloads the bytes of `artifact` parts."""

import base64
import hashlib
from contextlib import suppress

from client import Client, CotalError, Object, nonce

CHUNK_BYTES = 128 * 1024


def digest_of(content: bytes | bytearray) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def files_in(parts: list[Object]) -> list[Object]:
    return [part for part in parts if part.get("kind") == "artifact"]


async def upload(client: Client, name: str, media_type: str, content: bytes, readers: Object) -> Object:
    """Stores a file, and returns the part to send. `readers` is where that part will go."""
    write = await client.command("delivery", "file-write")
    upload_id, digest, size, after = nonce(), digest_of(content), len(content), 0
    try:
        # An empty file has one empty chunk.
        for start in range(0, max(size, 1), CHUNK_BYTES):
            chunk = base64.b64encode(content[start : start + CHUNK_BYTES]).decode()
            reply = await write({"step": "append", "upload": upload_id, "after": after, "minSize": size, "base64": chunk})
            after = reply["seq"]
        await write({"step": "finish", "upload": upload_id, "digest": digest, "to": readers})
    except (CotalError, TimeoutError):
        with suppress(CotalError, TimeoutError):
            await write({"step": "abort", "upload": upload_id})
        raise
    return {"kind": "artifact", "name": name, "mediaType": media_type, "digest": digest, "size": size}


async def download(client: Client, part: Object) -> bytes:
    """Returns the file's bytes, verified."""
    read = await client.command("delivery", "file-read")
    content, args = bytearray(), {"digest": part["digest"]}
    while True:
        reply = await read(args)
        content += base64.b64decode(reply["base64"])
        if len(content) > part["size"]:
            raise CotalError("contract-mismatch", "the file is larger than its part states")
        if "cursor" not in reply:
            break
        args["cursor"] = reply["cursor"]
    if digest_of(content) != part["digest"]:
        raise CotalError("contract-mismatch", "the fetched bytes do not match the file's digest")
    return bytes(content)
