/** Checks the signed-in user's agents and personas, whose names and states the operator cannot see. */
import { groupFindings } from "../../../shared/agents/programs/launch-check.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { agentsOf } from "../../../shared/sdk/agents/agents.ts";
import type { AgentInfo, PersonaInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { type CliSessionOptions, withSession } from "../../core/connection/session.ts";
import { withDaemon, withEdgeAdvice } from "../../spaces/doctor/silent-daemons.ts";
import type { Note } from "../../spaces/doctor/server-findings.ts";
import { application } from "../../extension.ts";

export type OwnAgents = {
  readonly findings: readonly (Finding | Note)[];
  /** What the findings cover. Absent if nothing could be listed. */
  readonly agents?: readonly AgentInfo[];
  readonly brokenFiles?: number;
};

/** A user who cannot sign in, or may not spawn, gets a note. */
export async function checkOwnAgents(options: Omit<CliSessionOptions, "isLongRunning">): Promise<OwnAgents> {
  try {
    return await withSession({ ...options, isLongRunning: false }, async (session) => {
      const own = await withDaemon(options.target, session, "manager", () => describeOwnAgents(session));
      return own ?? { findings: [] };
    });
  } catch (thrown) {
    const { message: cause, next = "run cotal ps" } = withEdgeAdvice(options.target, thrown);
    if (isCode(thrown, ErrorCode.Unavailable))
      return { findings: [{ check: "agents", level: "error", message: cause, next }] };
    const message = `agents' warnings, programs and sign-ins were not checked: ${cause}`;
    return { findings: [{ check: "agents", level: "note", message, next }] };
  }
}

export async function describeOwnAgents(session: Session): Promise<OwnAgents> {
  const [client, added] = [agentsOf(session), await application?.doctor()];
  const [{ agents, unreachable }, { personas }, notes = []] = await Promise.all([
    client.list(),
    client.personas(),
    added?.ofUser(session),
  ]);
  return {
    agents,
    brokenFiles: personas.filter(({ source, problem }) => source === "file" && problem !== undefined).length,
    findings: [
      ...unreachable.map(silentManager),
      ...agents.flatMap(agentFindings),
      ...personaFindings((await added?.personas(session, personas)) ?? personas),
      ...notes,
    ],
  };
}

export const silentManager = (id: string): Finding => ({
  check: "agents",
  level: "warning",
  message: `manager ${id} does not answer`,
  next: "start it, or remove its agents with cotal despawn --force; after a restore, first give another manager a minute to take them over",
});

export function agentFindings(agent: AgentInfo): (Finding | Note)[] {
  const { name, state, detail, queuedSince, longToolCall } = agent;
  const message = `${name} is ${state}${detail === undefined ? "" : `: ${detail}`}`;
  const finding = (level: "warning" | "note", next: string): [Finding | Note] => [
    { check: "agents", level, message, next },
  ];
  if (state === "paused" && /^paused (?:by|on request)/.test(detail ?? "")) {
    return finding("note", `continue with cotal agent resume ${name}`);
  }
  if (state === "paused" && detail?.startsWith("possible loop") === true) {
    return finding(
      "warning",
      `read cotal logs ${name}; if the exchange is useful, raise maxExchangeTurns in its persona`,
    );
  }
  if (queuedSince !== undefined) return finding("warning", "wait, despawn an agent, or raise COTAL_MANAGER_CAPACITY");
  // The call may be a long build, which must not change the exit code. Any other warning in `detail` still does.
  if (longToolCall !== undefined && detail === longToolCall.warning) return finding("note", `read cotal logs ${name}`);
  // An agent that has just gone on standby still has a `pid`, until its process has exited.
  if (state === "idle" && detail?.startsWith("stopped until its ") === true) return [];
  if (detail !== undefined || state === "paused" || state === "restarting") {
    return finding("warning", `read cotal logs ${name}`);
  }
  return state === "waiting" ? finding("note", "see what it waits for with cotal approvals") : [];
}

function personaFindings(personas: readonly PersonaInfo[]): (Finding | Note)[] {
  const next = "see cotal persona list";
  const named = personas.map(({ name, problem, warnings, checks }) => {
    const usable = checks?.filter(({ agent }) => agent !== undefined) ?? [];
    const findings = (usable.length > 0 ? usable : (checks ?? [])).flatMap((check) => check.findings);
    if (problem !== undefined)
      findings.push({ level: "warning", about: "file", message: problem, next: "correct the file" });
    if (warnings.length > 0) findings.push({ level: "note", about: "file", message: "the file has warnings", next });
    return [name, findings] as const;
  });
  return groupFindings(named).map((finding) => ({
    check: "personas",
    level: finding.level,
    message: finding.message,
    next: finding.next,
  }));
}
