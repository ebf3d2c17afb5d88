"""The support desk of the benchmark `rivals`, as an Agno team."""

import os

from agno.agent import Agent
from agno.db.sqlite import SqliteDb
from agno.models.openai.like import OpenAILike
from agno.os import AgentOS
from agno.team import Team

model = OpenAILike(id="mock", base_url=os.environ["MODEL_URL"], api_key="none")
specialists = [
    Agent(
        id=name,
        name=name,
        role=f"Answers {name} questions",
        instructions=f"You are the {name} specialist.",
        model=model,
        telemetry=False,
    )
    for name in ("billing", "shipping")
]
team = Team(
    id="support",
    members=specialists,
    model=model,
    db=SqliteDb(db_file="agno.db"),
    instructions="Help customers. Ask both specialists.",
    add_history_to_context=True,
    telemetry=False,
)
app = AgentOS(teams=[team], telemetry=False).get_app()
