"""Two LangChain agents whose refunds need approval, and a graph that asks questions."""

import uuid

from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import agenerate_from_stream
from langchain_core.messages import AIMessage, AIMessageChunk
from langchain_core.outputs import ChatGenerationChunk
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt

from fake_model import look_up, refund, steps


def call_chunk(name, order):
    call = {"name": name, "args": f'{{"order": {order}}}', "id": uuid.uuid4().hex, "index": order}
    return ChatGenerationChunk(message=AIMessageChunk([], tool_call_chunks=[call]))


class FakeModel(BaseChatModel):
    """For the message `both`, it refunds two orders at once, and then says which refunds were made."""

    _llm_type = "fake"

    def bind_tools(self, _tools, **_):
        return self

    def _generate(self, *_, **__):
        raise NotImplementedError

    async def _agenerate(self, messages, *_, **__):
        return await agenerate_from_stream(self._astream(messages))

    async def _astream(self, messages, *_, **__):
        last = messages[-1]
        texts = [message.text for message in messages if message.type == "human"]
        if texts[-1] == "both" and last.type == "tool":
            made = sorted(message.text for message in messages if message.type == "tool" and message.status == "success")
            yield ChatGenerationChunk(message=AIMessageChunk("; ".join(made) or "Nothing was refunded."))
        elif texts[-1] == "both":
            for order in (17, 18):
                yield call_chunk("refund", order)
        else:
            async for kind, value in steps(texts, last.text if last.type == "tool" else None):
                if kind == "call":
                    yield call_chunk(value, 17)
                    continue
                block_type = "text" if kind == "text" else "reasoning"
                block = {"type": block_type, block_type: value, "index": int(kind == "text")}
                yield ChatGenerationChunk(message=AIMessageChunk([block]))


def agent_with(mode):
    approvals = HumanInTheLoopMiddleware({"refund": True}, interrupt_mode=mode)
    return create_agent(FakeModel(), [look_up, refund], middleware=[approvals])


def ask_twice(_state):
    return {"messages": [AIMessage(f"{interrupt('Refund order 18?')}, {interrupt({'choose': ['card', 'cash']})}")]}


support, per_call = agent_with("batched"), agent_with("per_call")
questions = StateGraph(MessagesState).add_node(ask_twice).add_edge(START, "ask_twice").compile()
