/** The console's procedures that report the user's identity, and the health of the connection and the space. */
import { z } from "zod";
import type { OperatorReport } from "../../../cli/console/messages.ts";
import { managerFindings } from "../../../cli/doctor/manager-findings.ts";
import { workflowFindings } from "../../../cli/doctor/workflows.ts";
import { isCode } from "../../../shared/broker/errors.ts";
import { ErrorCode, type Session } from "../../../shared/client/index.ts";
import { isLive } from "../../../shared/client/rpc/registry.ts";
import { protocolFindings } from "../../../shared/protocol/endpoint/protocol-findings.ts";
import { procedure } from "./procedure.ts";

const PROBE_MS = 3000;
const MAX_ENDPOINTS = 50;

export const HEALTH = {
  me: procedure(z.object({}), async ({ session: { me }, isConnected, auth }) => ({
    ...me.principal,
    id: me.id,
    space: me.space,
    auth,
    isConnected: isConnected(),
  })),
  daemons: procedure(z.object({}), async ({ session }) => {
    const registered = await session.endpoints.endpoints();
    // Built-in names have no dot, and come first.
    const names = [...new Set(registered.map(({ endpoint }) => endpoint))].toSorted(
      (a, b) => Number(a.includes(".")) - Number(b.includes(".")) || a.localeCompare(b),
    );
    return Promise.all(
      names.slice(0, MAX_ENDPOINTS).map(async (name) => {
        const instances = registered.filter((entry) => entry.endpoint === name && isLive(entry)).length;
        return { name, instances, state: instances === 0 ? "stopped" : await probe(session, name) };
      }),
    );
  }),
  doctor: procedure(z.object({}), async ({ session, operatorReport }) => ({
    isOperator: operatorReport !== undefined,
    report: await (operatorReport?.() ?? ownReport(session)),
  })),
};

/**
 * A crashed daemon stays registered, so only a reply shows that it is up. Returns `registered` if the user may not call
 * the endpoint, which leaves its state unknown.
 */
function probe({ endpoints }: Session, name: string): Promise<string> {
  return endpoints.describe(name, PROBE_MS).then(
    () => "up",
    (thrown: unknown) => (isCode(thrown, ErrorCode.PermissionDenied) ? "registered" : "down"),
  );
}

/** The part of the operator's report that a user's own permissions allow. */
async function ownReport(session: Session): Promise<OperatorReport> {
  const [registered, runs, agents] = await Promise.all([
    session.endpoints.endpoints(),
    // The user may lack `run` or `spawn`, and `daemons` already shows a daemon that is down.
    workflowFindings(session).catch((thrown: unknown) => {
      if (isCode(thrown, ErrorCode.Unavailable) || isCode(thrown, ErrorCode.PermissionDenied)) return [];
      throw thrown;
    }),
    managerFindings(session).catch(() => []),
  ]);
  // Counts of the messages waiting for this user, by part of the inbox (`tier`). An open space has no such counts.
  const members = session.me.mode === "open" ? [] : [(await session.proof.pending()).member];
  const queues = members.flatMap(({ tiers }) => tiers.filter(({ tier }) => tier === "role"));
  return { findings: [...protocolFindings(registered), ...runs, ...agents], members, queues };
}
