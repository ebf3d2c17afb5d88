/** Opens a session for a command that works with managed agents. */
import { type Agents, agentsOf } from "../../shared/sdk/agents/agents.ts";
import type { Session } from "../../shared/sdk/session/types.ts";
import { memberCredentials } from "../identity/identity.ts";
import { CapabilityName } from "../../shared/endpoints/contract/wire/capabilities.ts";
import { type CliSessionOptions, withSession } from "../core/connection/session.ts";
import { requireAuthentication } from "../core/connection/target.ts";
import { Exit } from "../core/exit.ts";
import type { Output } from "../core/output/output.ts";
import type { Invocation } from "../program.ts";

export async function withAgents<T>(
  invocation: Invocation<object>,
  run: (agents: Agents, session: Session) => Promise<T>,
): Promise<T> {
  return withSession(await agentSessionOptions(invocation), (session) => run(agentsOf(session), session));
}

export async function agentSessionOptions(invocation: Invocation<object>): Promise<CliSessionOptions> {
  const { options, out } = invocation;
  const target = invocation.target();
  requireAuthentication(target, "managed agents", "connect an agent yourself with cotal mcp");
  const credentials = await memberCredentials(target, options, out);
  return { target, credentials, out, isLongRunning: false, capability: CapabilityName.Spawn };
}

/** Warns about each manager that is missing from a listing, and returns the command's exit code. */
export function reportUnreachable(out: Output, managers: readonly string[]): Exit {
  for (const manager of managers) {
    out.notice({ kind: "unreachable", manager }, `Manager ${manager} did not answer, so this list may be incomplete.`);
  }
  return managers.length === 0 ? Exit.Done : Exit.Refused;
}
