/** The file in which an unattended service keeps what it needs after a restart. It has a secret, the renewal proof. */
import { z } from "zod";
import { CotalError, ErrorCode, Outcome, notExecuted, systemCode } from "../../../core/contract/errors.ts";
import { parseJson } from "../../../core/contract/json.ts";
import { readIfThere } from "../../../core/files.ts";
import { writePrivateInSharedFolder } from "../../../identity/keys/folder.ts";
import { RequestId, Witness } from "../../../user-services/rows.ts";

const ServiceState = z.object({
  v: z.literal(1),
  space: z.string(),
  accountPublicKey: z.string(),
  endpoint: z.string(),
  name: z.string(),
  clusterDigests: z.array(z.string()),
  /** The id of the `register` request. It is stored before that is sent. */
  requestId: RequestId,
  witness: Witness.optional(),
  renewalProof: z.string().optional(),
});
export type ServiceState = z.infer<typeof ServiceState>;

/** Throws instead of returning a file that would be overwritten although it is not this service's. */
export function readState(
  file: string,
  { space, endpoint, name }: Pick<ServiceState, "space" | "endpoint" | "name">,
): ServiceState | undefined {
  const text = explained("read", file, () => readIfThere(file));
  if (text === undefined) return undefined;
  const state = ServiceState.safeParse(parseJson(text)).data;
  if (state?.space === space && state.endpoint === endpoint && state.name === name) return state;
  const why =
    state === undefined
      ? "is damaged or of another kind"
      : `belongs to ${state.endpoint} (${state.name}) in space ${state.space}`;
  const next = "give each service its own service.stateFile, or delete this one and start while you are signed in";
  throw notExecuted(ErrorCode.FailedPrecondition, `the state file ${file} ${why}`, next);
}

export function writeState(file: string, state: ServiceState): void {
  explained("write", file, () => writePrivateInSharedFolder(file, `${JSON.stringify(state, undefined, 2)}\n`));
}

function explained<T>(verb: string, file: string, run: () => T): T {
  try {
    return run();
  } catch (cause) {
    const message = `cannot ${verb} the state file ${file} (${systemCode(cause) ?? "unknown error"})`;
    const next = "set service.stateFile to a file in a directory that this program can write";
    throw new CotalError(ErrorCode.FailedPrecondition, message, { outcome: Outcome.NotExecuted, next, cause });
  }
}
