"""Runs `langgraph dev` with the graphs of langgraph_graphs.py."""

import json
import os
import sys
import tempfile
from pathlib import Path

from fake_model import PORT

HERE = Path(__file__).parent
graphs = {name: f"{HERE}/langgraph_graphs.py:{name}" for name in ("support", "per_call", "questions")}
os.chdir(tempfile.mkdtemp(dir=os.environ["HOME"]))
Path("langgraph.json").write_text(json.dumps({"dependencies": [str(HERE)], "graphs": graphs}))
offline = {"LANGGRAPH_CLI_NO_ANALYTICS": "1", "LANGGRAPH_NO_VERSION_CHECK": "true", "LANGSMITH_TRACING": "false"}
program = str(Path(sys.executable).with_name("langgraph"))
arguments = ["dev", "--no-browser", "--no-reload", "--n-jobs-per-worker", "16", "--port", str(PORT)]
os.execve(program, [program, *arguments], {**os.environ, **offline, "PORT": str(PORT)})
