/** The console's procedures that report the user's identity, and the health of the connection and the space. */
import { z } from "zod";
import type { OperatorReport } from "../../../cli/console/messages.ts";
import { agentFindings, remoteManagerFindings } from "../../../cli/agents/doctor/managers.ts";
import { describeOwnAgents } from "../../../cli/agents/doctor/own-agents.ts";
import { type CheckName, checksOtherThan } from "../../../cli/spaces/doctor/check-list.ts";
import { workflowFindings } from "../../../cli/workflows/doctor.ts";
import { ErrorCode, type Session } from "../../../shared/sdk/index.ts";
import { protocolFindings } from "../../../shared/spaces/protocol-findings.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { AuthMode } from "../../../shared/core/contract/space-settings.ts";
import { DAEMONS, type DaemonName } from "../../../shared/identity/keys/daemons.ts";
import { deploysDaemon } from "../../../shared/core/keys/deployment.ts";
import { readErasureMark } from "../erasures.ts";
import { runDoctor } from "./doctor-problems.ts";
import { procedure } from "./procedure.ts";
import { knownNames, loadNames } from "../../../shared/messaging/client/presence/people.ts";

type Findings = OperatorReport["findings"];
type OwnCheck = {
  readonly check: CheckName;
  /** The other checks that it includes. */
  readonly includes?: readonly CheckName[];
  readonly daemon: DaemonName;
  readonly run: (session: Session) => Promise<Readonly<Findings>>;
};

/** The checks that a user can run. Each entry needs a different capability. */
const OWN_CHECKS: readonly OwnCheck[] = [
  { check: "workflows", daemon: "workflow", run: workflowFindings },
  {
    check: "agents",
    includes: ["personas"],
    daemon: "manager",
    run: async (session) => agentFindings(session, await describeOwnAgents(session)),
  },
  { check: "agents", daemon: "manager", run: remoteManagerFindings },
];

export const HEALTH = {
  me: procedure(z.object({}), async ({ session, isConnected, auth, actsAsOperator = false, operatorReport }) => {
    const [names, erasureMark] = await Promise.all([
      auth === "user" && isConnected() ? loadNames(session) : knownNames(session),
      // The page must also open during an outage. It takes an unknown mark for a new one.
      isConnected() ? readErasureMark(session).catch(() => undefined) : undefined,
    ]);
    return {
      ...session.me.principal,
      id: session.me.id,
      space: session.me.space,
      names,
      erasureMark,
      auth,
      isConnected: isConnected(),
      isOperator: operatorReport !== undefined,
      actsAsOperator,
    };
  }),
  doctor: procedure(z.object({}), async (login) => ({
    isOperator: login.operatorReport !== undefined,
    report: await (runDoctor(login) ?? ownReport(login.session, login.auth)),
  })),
};

/** The part of the operator's report that a user's own permissions allow. */
async function ownReport(session: Session, auth: AuthMode): Promise<OperatorReport> {
  const registered = await session.endpoints.endpoints();
  // A daemon that the deployment runs but that has never registered has failed to start.
  const isUsed = (daemon: DaemonName): boolean =>
    DAEMONS[daemon].modes.includes(auth) &&
    (deploysDaemon(daemon) || registered.some(({ endpoint }) => endpoint === daemon));
  const results = await Promise.all(
    OWN_CHECKS.filter(({ daemon }) => isUsed(daemon)).map(({ check, includes = [], run }) =>
      run(session).then(
        (findings) => ({ findings, checked: [check, ...includes] }),
        (thrown: unknown) => ({ findings: failureFindings(check, thrown), checked: [] }),
      ),
    ),
  );
  const found = [...protocolFindings(registered), ...results.flatMap((result) => result.findings)];
  // Several checks report a manager that does not answer.
  const findings = [...new Map(found.map((finding) => [finding.message, finding])).values()];
  const checked = [...new Set(results.flatMap((result) => result.checked))];
  // Counts of the messages waiting for this user, by part of the inbox (`tier`). An open space has no such counts.
  const members = session.me.mode === "open" ? [] : [(await session.proof.pending()).member];
  const queues = members.flatMap(({ tiers }) => tiers.filter(({ tier }) => tier === "role"));
  return { findings, checked, skipped: checksOtherThan(checked), members, queues };
}

/** A denied check is no problem. The report lists it as skipped. */
function failureFindings(check: string, thrown: unknown): Findings {
  const { code, message } = toCotalError(thrown);
  if (code === ErrorCode.PermissionDenied) return [];
  const next = "if this persists, ask the space's operator to run cotal doctor";
  return [{ check, level: "error", message: `${check} could not be checked: ${message}`, next }];
}
