/** One agent: its state, its controls, and its transcript or terminal. */
import type { VNode } from "preact";
import { personaLabel } from "../../../shared/agents/contract/persona-label.ts";
import type { AgentInfo, ControlAction } from "../../../shared/sdk/agents/index.ts";
import { Composer } from "../conversations/composer.tsx";
import { type Me, call } from "../data/api.ts";
import { useAction, useQuery } from "../data/live.ts";
import { pathOf, useParam } from "../data/router.ts";
import { stepPath } from "../runs/links.ts";
import { useSteps } from "../runs/steps.ts";
import { Empty, Facts, Header, Loaded, Problem } from "../ui/elements.tsx";
import { capitalise, clock, money, shortId } from "../ui/format.ts";
import { DialogButton } from "../ui/forms.tsx";
import { AgentBadges, canResume, explainState } from "./state.tsx";
import { Transcript } from "./transcript.tsx";

export function AgentView({ name, me }: { name: string; me: Me }): VNode {
  const uid = useParam("uid")[0] || undefined;
  const owner = useParam("owner")[0] || undefined;
  const [run] = useParam("run");
  const [step] = useParam("step");
  const live = useQuery("agent", { agent: { name, owner, uid } }, ["agents"]);
  if (run !== "" && live.error?.code === "not-found") {
    return (
      <Empty icon="agents" title={`${name} was not found`}>
        A manager forgets an agent and its transcript some time after it has ended. Its results are still in{" "}
        <a href={stepPath(run, step)}>the run</a>.
      </Empty>
    );
  }
  return (
    <Loaded live={live} needs="spawn">
      {(agent) => <Agent key={agent.uid} agent={agent} me={me} />}
    </Loaded>
  );
}

function Agent({ agent, me }: { agent: AgentInfo; me: Me }): VNode {
  const { name, owner, state, ended } = agent;
  // A fork that adopted the agent links to it with its own id.
  const run = useParam("run")[0] || agent.run;
  const turns = useSteps(run).data?.rows.filter((row) => row.agent === name);
  const step = turns?.find((row) => row.state === "pending") ?? turns?.toSorted((a, b) => a.index - b.index).at(-1);
  const action = useAction();
  const id = `${owner}.${agent.actor ?? name}`;
  const activity = useQuery("peers", {}, ["peers"]).data?.find((peer) => peer.id === id)?.activity;
  const controls: ControlAction[] = ["interrupt", canResume(agent) ? "resume" : "pause", "restart"];
  const facts = {
    Run: run && <a href={pathOf("runs", run)}>{run}</a>,
    [step?.state === "pending" ? "Step" : "Last step"]: run && step && (
      <a href={stepPath(run, step.key)}>{step.name ?? step.kind}</a>
    ),
    Persona: personaLabel(agent.persona),
    Program: agent.agent,
    Sandbox: agent.sandbox === undefined ? "no" : "yes",
    Model: agent.model,
    Role: agent.role,
    Turns: agent.turns,
    Restarts: agent.restarts,
    Tokens: agent.tokens?.toLocaleString() ?? "not reported",
    Cost: money(agent.cost),
    Branch: agent.worktree?.branch,
    Started: `${clock(agent.spawnedAt)} by ${agent.run ? "a workflow run" : shortId(agent.spawnedBy, me)}`,
  };
  return (
    <>
      <Header
        title={name}
        detail={
          <>
            <AgentBadges agent={agent} /> {explainState(agent) ?? activity}
          </>
        }
      >
        {state === "waiting" && agent.agent !== "terminal" && (
          <a class="button primary" href="/approvals">
            See approvals
          </a>
        )}
        {!ended &&
          controls.map((control) => (
            <button
              aria-disabled={action.isBusy}
              onClick={() => action.run(() => call("control", { agent, action: control }))}
            >
              {capitalise(control)}
            </button>
          ))}
        {!ended && (
          <DialogButton
            title="Despawn"
            confirm={`Despawn ${name}`}
            tone="danger"
            onSubmit={() => call("despawn", { agent })}
          >
            <p>This stops {name} and deletes its inbox. It cannot be undone.</p>
          </DialogButton>
        )}
      </Header>
      <div class="summary stack agent-facts" role="group" aria-label="Details" tabIndex={0}>
        <Facts facts={facts} />
        <Problem error={action.error} />
      </div>
      {agent.agent === "terminal" && !ended ? (
        <iframe title={`Terminal of ${name}`} src={`/terminal.html?agent=${owner}.${name}`} />
      ) : (
        <>
          <Transcript agent={agent} runId={run} turns={turns} />
          {!ended && <Composer target={{ kind: "dm", to: id }} />}
        </>
      )}
    </>
  );
}
