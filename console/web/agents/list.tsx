/** The user's managed agents, and everyone else who is online. */
import type { VNode } from "preact";
import type { AgentInfo } from "../../../shared/sdk/agents/index.ts";
import { conversationPath } from "../conversations/messages.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import { navigate, pathOf, useParam } from "../data/router.ts";
import { Badge, Choices, Empty, Header, Loaded, Problem, Search, Table } from "../ui/elements.tsx";
import { clock } from "../ui/format.ts";
import { DialogButton, Field, type Values } from "../ui/forms.tsx";
import { AgentBadges, explainState } from "./state.tsx";

/** How many working agents show their latest transcript line. Each one costs a request. */
const MAX_FOLLOWED = 10;

export function AgentList({ me }: { me: Me }): VNode {
  const [search, setSearch] = useParam("q");
  const [show, setShow] = useParam("show");
  const live = useQuery("agents", { ended: show === "all" }, ["agents"]);
  // Peers are the agents that the roster shows as online, managed or not.
  const peers = useQuery("peers", {}, ["peers"]).data ?? [];
  const matches = (...fields: (string | undefined)[]): boolean =>
    fields.join(" ").toLowerCase().includes(search.toLowerCase());
  const activities = new Map(peers.map(({ id, activity }) => [id, activity]));
  const managed = new Set(live.data?.agents.map(({ owner, name, actor = name }) => `${owner}.${actor}`));
  const agents =
    live.data?.agents.filter(({ name, state, role, persona }) => matches(name, state, role, persona)) ?? [];
  const followed = agents.filter(({ state }) => state === "working").slice(0, MAX_FOLLOWED);
  const others = peers.filter(
    ({ id, label, role, status }) => id !== me.id && !managed.has(id) && matches(label, role, status),
  );
  return (
    <>
      <Header title="Agents" detail={live.data && `${agents.length} managed`}>
        <DialogButton title="Spawn agent" confirm="Spawn" tone="primary" onSubmit={spawn}>
          <SpawnFields />
        </DialogButton>
      </Header>
      <div class="page">
        <div class="row">
          <Search label="Filter agents" value={search} onChange={setSearch} />
          <Choices label="Show" options={{ "": "Running", all: "Include ended" }} value={show} onChange={setShow} />
        </div>
        {Boolean(live.data?.unreachable.length) && (
          <p class="notice warn">A manager did not answer, so this list may be incomplete.</p>
        )}
        <Loaded live={live} needs="spawn">
          {() =>
            agents.length === 0 ? (
              <Empty icon="agents" title={search ? "No managed agents match" : "No agents are running"}>
                Choose Spawn agent, or start your team with <code>cotal team up</code>.
              </Empty>
            ) : (
              <Table
                label="Managed agents"
                columns={["Name", "Status", "Activity", "Program", "Turns", "Restarts", "Tokens", "Started"]}
              >
                {agents.map((agent) => (
                  <AgentRow
                    key={`${agent.name} ${agent.spawnedAt}`}
                    agent={agent}
                    activity={
                      activities.get(`${agent.owner}.${agent.actor ?? agent.name}`) ??
                      (followed.includes(agent) ? <LatestEntry agent={agent} /> : undefined)
                    }
                  />
                ))}
              </Table>
            )
          }
        </Loaded>
        {(live.data ?? live.error) && others.length > 0 && <Peers peers={others} />}
      </div>
    </>
  );
}

function AgentRow({ agent, activity }: { agent: AgentInfo; activity: VNode | string | undefined }): VNode {
  return (
    <tr>
      <td>
        <a href={pathOf("agents", agent.name) + (agent.ended && agent.uid ? `?uid=${agent.uid}` : "")}>{agent.name}</a>{" "}
        {agent.role !== agent.name && <small>{agent.role}</small>}
        {agent.run && (
          <small class="below">
            in run <a href={pathOf("runs", agent.run)}>{agent.run}</a>
          </small>
        )}
      </td>
      <td>
        <AgentBadges agent={agent} />
      </td>
      <td class="wide">{explainState(agent) ?? activity}</td>
      <td>
        {agent.sandbox === undefined ? agent.agent : `${agent.agent} (sandboxed)`}
        {agent.model && <small class="below">{agent.model}</small>}
      </td>
      <td>{agent.turns}</td>
      <td>{agent.restarts}</td>
      <td>{agent.tokens?.toLocaleString() ?? "–"}</td>
      <td>{clock(agent.spawnedAt)}</td>
    </tr>
  );
}

function LatestEntry({ agent: { name } }: { agent: AgentInfo }): VNode {
  return <>{useQuery("transcript", { agent: { name }, limit: 1 }, [`log:${name}`]).data?.entries[0]?.text}</>;
}

function Peers({ peers }: { peers: Result<"peers"> }): VNode {
  return (
    <>
      <h2>Also online</h2>
      <Table label="Also online" columns={["Name", "Status", "Activity"]}>
        {peers.map(({ id, label, role, status, activity }) => (
          <tr key={id}>
            <td>
              <a href={conversationPath({ kind: "dm", to: id })}>{label}</a> <small>{role}</small>
            </td>
            <td>
              <Badge state={status} />
            </td>
            <td class="wide">{activity}</td>
          </tr>
        ))}
      </Table>
    </>
  );
}

async function spawn(values: Values): Promise<void> {
  const join = values("join")?.match(/[^\s,#]+/g) ?? undefined;
  const { name } = await call("spawn", { persona: values("persona") ?? "", name: values("name"), join });
  navigate(pathOf("agents", name));
}

function SpawnFields(): VNode {
  const { data, error } = useQuery("personas", {}, ["personas"]);
  return (
    <>
      <Problem error={error} />
      {data?.personas.length === 0 && (
        <p class="notice warn">There are no personas yet. Create some with cotal init and cotal team up.</p>
      )}
      <Field label="Persona">
        <select name="persona" required>
          {data?.personas.map(({ name, agent, description, problem }) => (
            <option key={name} value={name} disabled={problem !== undefined}>
              {[name, problem ?? description ?? agent].filter(Boolean).join(" – ")}
            </option>
          ))}
        </select>
      </Field>
      <Field label="Name" hint="optional; letters, digits and underscores">
        <input name="name" pattern="\w{1,64}" />
      </Field>
      <Field label="Channels to join" hint="optional">
        <input name="join" placeholder="general, team.backend" />
      </Field>
    </>
  );
}
