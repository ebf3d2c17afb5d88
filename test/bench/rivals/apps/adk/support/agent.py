"""The support desk of the benchmark `rivals`, as an agent of Google's ADK."""

import os

from google.adk.agents import Agent
from google.adk.models.lite_llm import LiteLlm
from google.adk.tools.agent_tool import AgentTool

model = LiteLlm(model="openai/mock", api_base=os.environ["MODEL_URL"], api_key="none")
specialists = [
    Agent(
        name=name,
        description=f"Answers {name} questions",
        instruction=f"You are the {name} specialist.",
        model=model,
    )
    for name in ("billing", "shipping")
]
root_agent = Agent(
    name="support",
    instruction="Help customers. Ask both specialists.",
    model=model,
    tools=[AgentTool(specialist) for specialist in specialists],
)
