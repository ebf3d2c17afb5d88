/**
 * Reports endpoint instances whose registration or revocation appears stuck (§13.1). Either operation freezes the
 * instance's gate, which blocks new credentials, and an interruption leaves it frozen. This check never reopens a gate.
 *
 * A takeover waits for the old process's credential to expire, so its gate may stay frozen for longer by
 * `lifeSeconds`, the lifetime of that credential.
 */
import { eachPage } from "../../../shared/core/async/each-page.ts";
import type { HeldEndpointGate } from "../../../shared/identity/server/instances/frozen-gates.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { Registration } from "../context.ts";
import { MAX_FINDINGS, error, warning } from "../finding.ts";

const CHECK = "endpoint gate";
/** A registration normally takes seconds. */
const FROZEN_MS = 60_000;

/** `ledger.held` lists a page of the frozen gates. */
type GateCheckDeps = { readonly ledger: Pick<Registration["ledger"], "held">; readonly lifeSeconds: number };

/** `brokerNow` is in epoch milliseconds. An open space has no endpoint gates. */
export async function endpointGates(registration: GateCheckDeps | undefined, brokerNow: number): Promise<Finding[]> {
  if (registration === undefined) return [];
  try {
    return await scanGates(registration, brokerNow);
  } catch (thrown) {
    const { message, next } = toCotalError(thrown);
    return [error(CHECK, `cannot check endpoint gates: ${message}`, next ?? "run cotal doctor again")];
  }
}

async function scanGates({ ledger, lifeSeconds }: GateCheckDeps, brokerNow: number): Promise<Finding[]> {
  const findings: Finding[] = [];
  for await (const page of eachPage(({ cursor }) => ledger.held(cursor))) {
    findings.push(
      ...page.gates.filter((gate) => brokerNow - gate.sinceMs >= allowedMs(gate, lifeSeconds)).map(gateFinding),
      ...page.unreadable.map((key) =>
        error(
          CHECK,
          `ledger row ${key} does not parse or has no owner`,
          "compare the row with a backup, or restore the space",
        ),
      ),
    );
    if (findings.length >= MAX_FINDINGS) break;
  }
  return findings.slice(0, MAX_FINDINGS);
}

const allowedMs = ({ kind }: HeldEndpointGate, lifeSeconds: number): number =>
  FROZEN_MS + (kind === "takeover" ? lifeSeconds * 1000 : 0);

function gateFinding({ endpoint, instanceId, owner, kind, opId, sinceMs }: HeldEndpointGate): Finding {
  const since = new Date(sinceMs).toISOString();
  // Only the revocation of an instance authority retires an endpoint's gate.
  if (kind === "retirement") {
    return warning(
      CHECK,
      `instance ${instanceId} of ${endpoint} may still be connected: its revocation has been unfinished since ${since}`,
      "check that the delivery service and every broker server are running; the auth service retries automatically",
    );
  }
  return warning(
    CHECK,
    `instance ${instanceId} of ${endpoint} cannot get a credential: the ${kind} ${opId} of ${owner} has held its gate since ${since}`,
    `if the process has exited, start ${endpoint} with the option instanceId: "${instanceId}" to complete the operation; other instances are unaffected`,
  );
}
