/** Asks a service what became of a `cotal.call` whose reply the run does not have. */
import { closedAfterSend } from "../../../shared/endpoints/client/call-errors.ts";
import type { Finding } from "../../../shared/endpoints/client/inquiries.ts";
import type { SearchLimits } from "../../../shared/endpoints/client/recovery.ts";
import { DEFAULT_DEADLINE_MS } from "../../../shared/endpoints/contract/wire/envelope.ts";
import type { EffectRequest } from "../../../shared/workflows/language/types.ts";
import { RunRevoked } from "../runs/admission.ts";
import type { EffectContext } from "./effect.ts";
import { ignoreRejection } from "../runs/failures.ts";

/** Long enough for a service to reconnect after a restart of the space. */
const RECONNECT_MS = 15_000;

/** By default, waits for a running handler until the step's deadline. Throws if the run loses its connection. */
export async function recoverCall(
  { host, admission, client }: EffectContext,
  { input: { endpoint, command }, requestId, startedAt, dueAt }: EffectRequest<"call">,
  limits?: Partial<SearchLimits>,
): Promise<Finding> {
  // The outcome of a rejected login, "not executed", must not become that of the call.
  const connected = await client().catch((thrown: unknown) => {
    if (thrown instanceof RunRevoked) throw thrown;
    return ignoreRejection(thrown);
  });
  if (connected === undefined) return { kind: "unknown" };
  const { recover, connection } = connected;
  // A restored space does not know which instances have run since its backup, so it cannot rule out that one got the call.
  const predatesRestore = admission.provenance.kind === "operator" && startedAt <= admission.admittedAt;
  const ageMs = (): number => (predatesRestore ? Infinity : host.now() - startedAt);
  const runningMs = dueAt === undefined ? DEFAULT_DEADLINE_MS : dueAt - host.now();
  const request = { endpoint, command, id: requestId, ageMs };
  const finding = await recover(request, { runningMs, undecidedMs: RECONNECT_MS, ...limits });
  if (finding.kind === "undecided" && connection.nc.isClosed()) throw closedAfterSend(`${endpoint} ${command}`);
  return finding;
}

export const maySendAgain = ({ kind }: Finding): boolean => kind === "withdrawn" || kind === "repeatable";
