"""Makes a function with type annotations a command. Only this file needs Pydantic."""

from collections.abc import Awaitable, Callable
from typing import Any, Literal, get_type_hints

from pydantic import TypeAdapter, ValidationError

from client import CotalError, encode
from service import Command


def command_of(function: Callable[[Any], Awaitable[Any]], effect: Literal["read", "write"] = "write") -> Command:
    """The types of the function's one parameter and of its result become the command's schemas."""
    hints = get_type_hints(function, include_extras=True)
    result_type = TypeAdapter(hints.pop("return"))
    [args_type] = map(TypeAdapter, hints.values())

    async def handle(args: object) -> object:
        try:
            # Outside strict mode, Pydantic would accept what the schema does not, such as "17" for a number.
            parsed = args_type.validate_json(encode(args), strict=True)
        except ValidationError as error:
            problems = [f"{'.'.join(map(str, each['loc'])) or 'args'}: {each['msg']}" for each in error.errors()]
            raise CotalError("bad-request", "; ".join(problems)) from None
        result = result_type.validate_python(await function(parsed))
        return result_type.dump_python(result, mode="json", by_alias=True)

    schemas = args_type.json_schema(), result_type.json_schema(mode="serialization")
    return Command(function.__name__.replace("_", "-"), *schemas, handle, effect)
