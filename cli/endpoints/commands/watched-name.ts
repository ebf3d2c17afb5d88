/** Checks the name that `cotal watch` was given, because a misspelt one would match nothing, forever. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { createArtifacts } from "../../../shared/endpoints/client/artifacts.ts";
import { watchEvents, watchRecords } from "../../../shared/endpoints/client/watch.ts";
import { fetchCluster } from "../../../shared/endpoints/contract/schema/resolve.ts";
import { DEFAULT_DEADLINE_MS } from "../../../shared/endpoints/contract/wire/envelope.ts";
import { INSTANCE_KIND } from "../../../shared/endpoints/rows/records.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { Output } from "../../core/output/output.ts";

/** Without `kind`, events are watched: those named `event`, or all. */
export type Watched = {
  readonly endpoint: string;
  readonly kind: string | undefined;
  readonly event: string | undefined;
  readonly follow: boolean;
};

/**
 * Throws `not-found` unless a registered contract declares the name, or something is stored under it, perhaps from an
 * earlier contract. A watch that follows may start before its endpoint has registered, and only prints a note.
 */
export async function assertWatchable(session: Session, watched: Watched, out: Output): Promise<void> {
  const { endpoint, kind, event, follow } = watched;
  const instances = await session.endpoints.endpoints(endpoint);
  if (instances.length === 0) {
    if (await hasStored(session, watched)) return;
    if (follow) return out.note(`The endpoint ${endpoint} is not registered yet. Waiting for it.`);
    throw notExecuted(ErrorCode.NotFound, `there is no endpoint ${endpoint}`, "list them with cotal endpoints");
  }
  const name = kind ?? event;
  if (name === undefined || kind === INSTANCE_KIND) return;
  const fetch = createArtifacts({ call: session.call, deadlineMs: DEFAULT_DEADLINE_MS });
  const digests = new Set(instances.flatMap(({ clusterDigests }) => clusterDigests));
  const clusters = await Promise.all([...digests].map((digest) => fetchCluster(digest, fetch)));
  const declared = clusters.flatMap(({ attributes, events }) => (kind === undefined ? events : attributes));
  const names = new Set([...declared.map((each) => each.name), ...(kind === undefined ? [] : [INSTANCE_KIND])]);
  if (names.has(name) || (await hasStored(session, watched))) return;
  const what = kind === undefined ? "event" : "record kind";
  const next = names.size === 0 ? "it declares none" : `use one of: ${[...names].join(", ")}`;
  throw notExecuted(ErrorCode.NotFound, `${endpoint} has no ${what} ${name}`, next);
}

async function hasStored(session: Session, { endpoint, kind, event }: Watched): Promise<boolean> {
  const stored =
    kind === undefined
      ? watchEvents(session, endpoint, { follow: false, after: 0, event })
      : watchRecords(session, endpoint, kind, { follow: false });
  const { done } = await stored.next();
  await stored.return();
  return done !== true;
}
