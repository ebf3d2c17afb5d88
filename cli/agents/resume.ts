/** `cotal spawn --resume`: sends an agent's transcript to the manager that will run its successor. */
import { brokersAt } from "../../shared/core/broker/connection/addresses.ts";
import { agentsOf } from "../../shared/sdk/agents/agents.ts";
import { transferTranscript } from "../../shared/agents/client/transfer.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import type { LogEntry, SpawnArgs } from "../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { LIFECYCLE_UID } from "../../shared/core/contract/grammar.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import { REMOTE_CLUSTER, RemoteListAnswer } from "../../shared/agents/contract/remote.ts";
import { withSession } from "../core/connection/session.ts";
import { UsageError } from "../core/exit.ts";
import { plural } from "../core/output/text.ts";
import type { Invocation } from "../program.ts";
import { agentSessionOptions } from "./connect.ts";

/** The maximum number of entries that the manager's `logs` command returns. */
const MAX_ENTRIES = 10_000;

/** `on` names the receiving manager, by default the one that runs `agent`. Returns arguments to add to the spawn. */
export async function sendTranscript(
  invocation: Invocation<object>,
  agent: string,
  on: string | undefined,
): Promise<Pick<SpawnArgs, "on" | "resume">> {
  const options = await agentSessionOptions(invocation);
  const { credentials, target } = options;
  if (credentials.kind !== "user") throw new UsageError("--resume needs a sign-in", { next: "leave out --creds" });
  return withSession(options, async (session) => {
    const agents = agentsOf(session);
    const to = on === undefined ? (await agents.get(agent)).manager : await instanceIdOf(session, on);
    const entries: LogEntry[] = [];
    for await (const entry of agents.logs(agent, { limit: MAX_ENTRIES })) entries.push(entry);
    const broker = brokersAt(target.server);
    const resume = await transferTranscript(session, { ...broker, credentials, to, entries });
    invocation.out.note(`Transferred ${plural(entries.length, "line")} of the transcript of ${agent}.`);
    return { on: to, resume };
  });
}

async function instanceIdOf({ call }: Session, manager: string): Promise<string> {
  // An instance id has the same form as a lifecycle UID. Anything else is a remote manager's name.
  if (LIFECYCLE_UID.test(manager)) return manager;
  addBuiltinEndpoint(EndpointName.Manager, REMOTE_CLUSTER);
  const { managers } = RemoteListAnswer.parse((await call(EndpointName.Manager, "remote-list", {})).data);
  const [found, ...others] = managers.filter(({ name }) => name === manager);
  if (found !== undefined && others.length === 0) return found.instanceId;
  const message = `you have ${found ? "more than one" : "no"} manager named ${manager}`;
  throw notExecuted(ErrorCode.NotFound, message, "use an id from cotal manager list");
}
