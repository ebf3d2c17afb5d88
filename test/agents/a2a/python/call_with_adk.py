"""ADK's RemoteA2aAgent."""

from a2a.client import ClientConfig, ClientFactory
from google.adk.agents.remote_a2a_agent import RemoteA2aAgent
from google.adk.runners import InMemoryRunner
from google.genai.types import Content, FunctionResponse, Part

from caller import APPROVAL, STREAMS, URL, http_client, run


async def converse(message):
    factory = ClientFactory(ClientConfig(httpx_client=http_client(), streaming=STREAMS))
    agent = RemoteA2aAgent("remote", f"{URL}/.well-known/agent-card.json", a2a_client_factory=factory)
    runner = InMemoryRunner(agent)
    session = await runner.session_service.create_session(app_name=runner.app_name, user_id="ann")

    async def send(part):
        content = Content(role="user", parts=[part])
        events = [event async for event in runner.run_async(user_id="ann", session_id=session.id, new_message=content)]
        for event in events:
            if event.error_message:
                raise RuntimeError(event.error_message)
        return [event for event in events if event.is_final_response() and event.content and event.content.parts][-1]

    last = await send(Part(text=message))
    for call in last.get_function_calls():
        if call.id in (last.long_running_tool_ids or ()):
            response = {"confirmed": True} if call.name == "adk_request_confirmation" else {"result": APPROVAL}
            last = await send(Part(function_response=FunctionResponse(id=call.id, name=call.name, response=response)))
    return "".join(part.text or "" for part in last.content.parts if not part.thought)


run(converse)
