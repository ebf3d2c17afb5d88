"""An agent on the OpenAI Agents SDK. Cotal starts it, and talks to it over the Agent Client Protocol (ACP)."""

import asyncio
from dataclasses import dataclass, field
from functools import partial
from typing import Any
from uuid import uuid4

import acp
from acp.schema import (
    AgentMessageChunk,
    PermissionOption,
    TextContentBlock,
    ToolCallProgress,
    ToolCallStart,
    ToolCallUpdate,
)
from agents import Agent, Runner, RunResultStreaming, ToolApprovalItem, function_tool
from agents.mcp import MCPServerStdio, MCPServerStdioParams

CHOICES = [
    PermissionOption(option_id="allow", name="Allow", kind="allow_once"),
    PermissionOption(option_id="deny", name="Deny", kind="reject_once"),
]


@function_tool(needs_approval=True)
def refund(order: int) -> str:
    """Refunds an order."""
    return f"Order {order} is refunded."


@dataclass
class Thread:
    # Starts the MCP server that has Cotal's tools, such as cotal_request.
    tools: MCPServerStdioParams
    history: list[Any] = field(default_factory=list)
    turn: asyncio.Task[None] | None = None


class Member:
    def __init__(self) -> None:
        self.threads: dict[str, Thread] = {}

    def on_connect(self, cotal: acp.Client) -> None:
        self.cotal = cotal

    async def initialize(self, protocol_version: int, **_: Any) -> acp.InitializeResponse:
        return acp.InitializeResponse(protocol_version=protocol_version)

    async def new_session(self, mcp_servers: list[Any], **_: Any) -> acp.NewSessionResponse:
        session_id = uuid4().hex
        self.threads[session_id] = Thread({"command": mcp_servers[0].command, "args": mcp_servers[0].args})
        return acp.NewSessionResponse(session_id=session_id)

    async def prompt(self, session_id: str, prompt: list[Any], **_: Any) -> acp.PromptResponse:
        text = "\n\n".join(block.text for block in prompt if block.type == "text")
        turn = self.threads[session_id].turn = asyncio.create_task(self.answer(session_id, text))
        try:
            await turn
        except asyncio.CancelledError:
            return acp.PromptResponse(stop_reason="cancelled")
        return acp.PromptResponse(stop_reason="end_turn")

    async def cancel(self, session_id: str, **_: Any) -> None:
        if turn := self.threads[session_id].turn:
            turn.cancel()

    async def answer(self, session_id: str, text: str) -> None:
        thread = self.threads[session_id]
        # cotal_request waits 45 seconds for a peer, and the SDK's default timeout is 5.
        async with MCPServerStdio(thread.tools, client_session_timeout_seconds=120) as team:
            agent = Agent(name="refunds", tools=[refund], mcp_servers=[team])
            run = Runner.run_streamed(agent, [*thread.history, {"role": "user", "content": text}])
            await self.relay(session_id, run)
            while run.interruptions:
                state = run.to_state()
                for call in run.interruptions:
                    decide = state.approve if await self.ask_owner(session_id, call) else state.reject
                    decide(call)
                run = Runner.run_streamed(agent, state)
                await self.relay(session_id, run)
            thread.history = run.to_input_list()

    async def relay(self, session_id: str, run: RunResultStreaming) -> None:
        """Cotal takes the text after the last tool call as the answer, so it must learn of each call."""
        send = partial(self.cotal.session_update, session_id)
        async for event in run.stream_events():
            if event.type == "raw_response_event" and event.data.type == "response.output_text.delta":
                await send(AgentMessageChunk(content=TextContentBlock(text=event.data.delta)))
            elif event.type == "run_item_stream_event" and event.name == "tool_called":
                await send(ToolCallStart(tool_call_id=event.item.call_id, title=event.item.tool_name, status="pending"))
            elif event.type == "run_item_stream_event" and event.name == "tool_output":
                await send(ToolCallProgress(tool_call_id=event.item.call_id, status="completed"))

    async def ask_owner(self, session_id: str, call: ToolApprovalItem) -> bool:
        shown = ToolCallUpdate(tool_call_id=call.call_id, title=f"Call {call.name} with {call.arguments}", kind="other")
        reply = await self.cotal.request_permission(session_id=session_id, tool_call=shown, options=CHOICES)
        return reply.outcome.outcome == "selected" and reply.outcome.option_id == "allow"


asyncio.run(acp.run_agent(Member()))
