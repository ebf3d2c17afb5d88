/** One agent: its state, its controls, and its transcript or terminal. */
import type { VNode } from "preact";
import type { AgentInfo, ControlAction } from "../../../shared/agents/client/index.ts";
import { Composer } from "../conversations/composer.tsx";
import { type Me, type Result, call } from "../data/api.ts";
import { useAction, useLive, useQuery } from "../data/live.ts";
import { pathOf, useParam } from "../data/router.ts";
import { Badge, Empty, Facts, Header, Loaded, Problem } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { capitalise, clock, money, shortId } from "../ui/format.ts";
import { DialogButton } from "../ui/forms.tsx";
import { Markdown } from "../ui/markdown.tsx";

const MAX_ENTRIES = 500;

export function AgentView({ name, me }: { name: string; me: Me }): VNode {
  const uid = useParam("uid")[0] || undefined;
  return (
    <Loaded live={useQuery("agent", { agent: { name, uid } }, ["agents"])} needs="spawn">
      {(agent) => <Agent key={agent.uid} agent={agent} me={me} />}
    </Loaded>
  );
}

function Agent({ agent, me }: { agent: AgentInfo; me: Me }): VNode {
  const { name, owner, state, ended, run } = agent;
  const action = useAction();
  const id = `${owner}.${name}`;
  const activity = useQuery("peers", {}, ["peers"]).data?.find((peer) => peer.id === id)?.activity;
  const controls: ControlAction[] = ["interrupt", state === "paused" ? "resume" : "pause", "restart"];
  const facts = {
    Persona: agent.persona,
    Program: agent.agent,
    Sandbox: agent.sandbox === undefined ? "no" : "yes",
    Model: agent.model,
    Role: agent.role,
    Turns: agent.turns,
    Restarts: agent.restarts,
    Tokens: agent.tokens?.toLocaleString() ?? "not reported",
    Cost: money(agent.cost),
    Branch: agent.worktree?.branch,
    Started: (
      <>
        {clock(agent.spawnedAt)} by{" "}
        {run ? <a href={pathOf("runs", run)}>a workflow run</a> : shortId(agent.spawnedBy, me)}
      </>
    ),
  };
  return (
    <>
      <Header
        title={name}
        detail={
          <>
            <Badge state={state} /> {ended?.reason ?? agent.detail ?? activity}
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
      <div class="summary stack">
        <Facts facts={facts} />
        <Problem error={action.error} />
      </div>
      {agent.agent === "terminal" && !ended ? (
        <iframe title={`Terminal of ${name}`} src={`/terminal.html?agent=${id}`} />
      ) : (
        <>
          <Transcript agent={agent} />
          {!ended && <Composer target={{ kind: "dm", to: id }} />}
        </>
      )}
    </>
  );
}

function Transcript({ agent }: { agent: AgentInfo }): VNode {
  const load = async (previous?: Result<"transcript">): Promise<Result<"transcript">> => {
    const page = await call("transcript", { agent, limit: MAX_ENTRIES, after: previous?.entries.at(-1)?.seq });
    if (previous === undefined) return page;
    return page.entries.length === 0 && !previous.truncated
      ? previous
      : { ...page, entries: [...previous.entries, ...page.entries].slice(-MAX_ENTRIES) };
  };
  return (
    <Loaded live={useLive("", load, [`log:${agent.name}`], { hasMore: ({ truncated }) => truncated })} needs="approve">
      {({ entries }) =>
        entries.length === 0 ? (
          <Empty icon="agents" title="Nothing has happened yet">
            Send {agent.name} a message to start a turn.
          </Empty>
        ) : (
          <Feed label="Transcript">
            {entries.map(({ seq, at, kind, text }) => (
              <div key={seq} class="entry" data-kind={kind}>
                <small>{clock(at)}</small>
                <small>{kind === "text" ? "agent" : kind}</small>
                {kind === "text" ? <Markdown text={text} /> : <p>{text}</p>}
              </div>
            ))}
          </Feed>
        )
      }
    </Loaded>
  );
}
