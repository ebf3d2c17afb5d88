/** Reads the endpoint registry through the delivery service, for listings and to find the instances for a scatter. */
import { ErrorCode, notExecuted, malformedReply } from "../../core/contract/errors.ts";
import { eachPage } from "../../core/async/each-page.ts";
import { PROTOCOL_VERSION } from "../contract/schema/descriptor.ts";
import { EndpointName } from "../contract/wire/grammar.ts";
import type { Call } from "./caller.ts";
import { EndpointsAnswer, type ListedEndpoint } from "../contract/registry.ts";
import type { ReadCommand } from "./builtin-digests.ts";

/** Lists registered instances sorted by endpoint and id, optionally for one endpoint only. */
export function readEndpoints(call: Call, deadlineMs: number, endpoint?: string): Promise<ListedEndpoint[]> {
  return readPages(call, deadlineMs, endpoint, {});
}

/** Short, because a call is waiting for the answer and may succeed without it. */
const INSTANCES_MS = 2000;

/** Lists one endpoint's instances. If they have `stateAgeMs`, the list is from the leader, and so misses none. */
export function readInstances(call: Call, endpoint: string): Promise<ListedEndpoint[]> {
  return readPages(call, INSTANCES_MS, endpoint, { instancesOf: endpoint });
}

async function readPages(
  call: Call,
  deadlineMs: number,
  endpoint: string | undefined,
  args: object,
): Promise<ListedEndpoint[]> {
  const entries = new Map<string, ListedEndpoint>();
  const read = async (at: object) => {
    const page = EndpointsAnswer.safeParse(
      (await call(EndpointName.Delivery, "endpoints" satisfies ReadCommand, { ...args, ...at }, { deadlineMs })).data,
    );
    if (!page.success) throw malformedReply("the endpoint list is malformed");
    return page.data;
  };
  for await (const page of eachPage(read, () => malformedReply("the endpoint list's cursor did not advance"))) {
    for (const entry of page.endpoints) {
      // An entry that changes during paging appears again. The later one wins.
      if (endpoint === undefined || entry.endpoint === endpoint) entries.set(keyOf(entry), entry);
    }
  }
  return [...entries].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, entry]) => entry);
}

const keyOf = ({ endpoint, instanceId }: ListedEndpoint) => `${endpoint} ${instanceId}`;

export const hasStopped = ({ state }: ListedEndpoint): boolean => state === "stopped";

/** Whether the instance has reported an epoch and has not reported stopping. */
export function isLive(entry: ListedEndpoint): entry is ListedEndpoint & { readonly epoch: number } {
  return entry.epoch !== undefined && !hasStopped(entry);
}

/** Throws if any instance uses another protocol version, because it could misinterpret the request. */
export function assertSameProtocol(entries: readonly ListedEndpoint[]): void {
  const incompatible = entries.find(({ protocol }) => protocol.v !== PROTOCOL_VERSION);
  if (incompatible === undefined) return;
  throw notExecuted(
    ErrorCode.UnsupportedVersion,
    `instance ${incompatible.instanceId} of ${incompatible.endpoint} uses protocol version ${incompatible.protocol.v}, but this client supports ${PROTOCOL_VERSION}`,
    "use a client of that version",
  );
}
