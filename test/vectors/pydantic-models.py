"""Writes pydantic.json: the schemas that Pydantic emits, and values that it accepts and rejects.

Usage: python pydantic-models.py > pydantic.json (needs pydantic and email-validator)
"""
import datetime as dt
import enum
import json
from decimal import Decimal
from typing import Annotated, Generic, Literal, NamedTuple, Optional, TypeVar

import pydantic as p
from pydantic import BaseModel, ConfigDict, Field, TypeAdapter

T = TypeVar("T")


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"
    lives: int = Field(9, ge=0)


class Dog(BaseModel):
    kind: Literal["dog"]
    weight: float = Field(json_schema_extra={"x-unit": "kg", "example": 12})


class Page(BaseModel, Generic[T]):
    items: list[T]


class Tree(BaseModel):
    model_config = ConfigDict(extra="forbid")
    children: list["Tree"] = []
    parent: Optional["Tree"] = None


class Größe(str, enum.Enum):
    small = "s"


class Point(NamedTuple):
    x: int
    y: int = 0


class Password(BaseModel):
    model_config = ConfigDict(regex_engine="python-re")
    text: str = Field(pattern=r"^(?=.*\d).{8,}\Z")


def matching(pattern):
    return Annotated[str, Field(pattern=pattern)]


# name: (type, accepted values, rejected values)
CASES = {
    "discriminated union": (Annotated[Cat | Dog, Field(discriminator="kind")], [{"kind": "dog", "weight": 1.5}], [{"kind": "cow"}]),
    "generic model": (list[Page[Cat]], [[{"items": [{}]}]], [[{"items": [{"lives": -1}]}]]),
    "recursive model": (Tree, [{"children": [{"parent": None}]}], [{"children": [{"x": 1}]}]),
    "enum keys": (dict[Größe, int], [{"s": 1}], [{"m": 1}]),
    "named tuple": (Point, [[1], [1, 2]], [[]]),
    "set": (set[int], [[1, 2]], [["a"]]),
    "JSON text": (p.Json[list[Cat]], ["[{}]"], [1]),
    "decimal": (Decimal, ["1.50", 1.5], [[]]),
    "money": (p.condecimal(max_digits=8, decimal_places=2, ge=0), ["19.99", 19.99], [-1]),
    "multiple of a cent": (Annotated[float, Field(multiple_of=0.01)], [0.07, 19.99], [0.075]),
    "date range": (p.condate(gt=dt.date(2020, 1, 1)), ["2024-02-29"], [[]]),
    "validated bound": (Annotated[int, p.AfterValidator(abs), Field(gt=0)], [1], [[]]),
    "formats": (
        tuple[dt.datetime, dt.timedelta, p.UUID4, p.EmailStr, p.HttpUrl, p.IPvAnyAddress, p.SecretStr, p.Base64Bytes, p.ByteSize],
        [["2024-01-01T00:00:00", "PT1H", "6f1c2f0e-8a3b-4c5d-9e7f-0a1b2c3d4e5f", "a@example.com", "https://example.com", "::1", "s", "YQ==", "1 KiB"]],
        [[]],
    ),
    "pattern keys": (dict[matching(r"^[a-z\_]+$"), int], [{"a_b": 1}], [{"a_b": []}]),
    "escaped punctuation": (matching(r"^\d{3}\-\d{4}\#$"), ["555-0100#"], ["555"]),
    "inline flag": (matching(r"(?i)^[a-f0-9]+$"), ["aF0"], ["g"]),
    "named group": (matching(r"\A(?P<major>\d+)\.\d+\z"), ["1.2"], ["1."]),
    "Unicode letters": (matching(r"^\p{Letter}\p{Greek}$"), ["éα"], ["1α"]),
    "lookahead": (Password, [{"text": "abcdefg1"}], [{"text": "short1"}]),
}


def accepts(adapter, value):
    try:
        adapter.validate_json(json.dumps(value))
        return True
    except p.ValidationError:
        return False


cases = []
for name, (annotation, accepted, rejected) in CASES.items():
    adapter = TypeAdapter(annotation)
    assert all(accepts(adapter, value) for value in accepted), name
    assert not any(accepts(adapter, value) for value in rejected), name
    cases.append({"name": name, "schema": adapter.json_schema(), "accepted": accepted, "rejected": rejected})
print(json.dumps({"pydantic": p.VERSION, "cases": cases}, ensure_ascii=False))
