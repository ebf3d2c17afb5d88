"""A typed service. It needs client.py, service.py and pydantic_command.py from examples/python-client."""

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from typing import Literal

from pydantic import BaseModel, Field

from client import Client, CotalError, Login
from pydantic_command import command_of
from service import Service


class Item(BaseModel):
    price: float = Field(ge=0.0)
    count: int = Field(default=1, ge=1)


class Order(BaseModel):
    items: list[Item] = Field(min_length=1)
    coupon: str | None = None


class Quote(BaseModel):
    total: float = Field(ge=0.0)
    currency: Literal["EUR", "USD"] = "EUR"


async def quote(order: Order) -> Quote:
    if order.coupon not in (None, "HALF"):
        raise CotalError("not-found", f"there is no coupon {order.coupon}")
    total = sum(item.price * item.count for item in order.items)
    return Quote(total=total / 2 if order.coupon else total)


async def main() -> None:
    server = os.environ.get("COTAL_SERVER", "nats://127.0.0.1:4222")
    state = Path(os.environ.get("COTAL_STATE", "~/.local/state/cotal")).expanduser()
    client = await Client.connect(Login(server, "main", "prices", str(state / "run/exchange-main.json")))
    service = Service(client, "com.example.prices", [command_of(quote, effect="read")])
    await service.run(lambda: print("Serving com.example.prices", flush=True))


with suppress(KeyboardInterrupt):
    asyncio.run(main())
