# Cotal's image, with the agent and its packages. `cotal environment create` starts it.
ARG COTAL_IMAGE=cotal:local
FROM $COTAL_IMAGE
USER root
RUN apt-get update -qq && apt-get install -qq --no-install-recommends python3-venv && rm -rf /var/lib/apt/lists/*
COPY requirements.txt /agent/
RUN python3 -m venv /agent/.venv && /agent/.venv/bin/pip install --no-cache-dir --quiet --requirement /agent/requirements.txt
COPY refunds.py /agent/
# The agent runs under a user id of its own.
RUN chmod a+rX /agent /agent/refunds.py
