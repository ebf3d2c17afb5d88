/** Names the streams without a leader, and the broker servers whose replicas are missing or incomplete. */
import { retry } from "../../../shared/core/async/retry.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";
import { type StreamHealth, countStopped, readStreamHealth } from "../stream-health.ts";
import { warning } from "../finding.ts";

type NamedHealth = StreamHealth & { readonly name: string };

const CHECK = "stream replicas";
/** A burst of writes can leave a working replica behind for a moment. */
const CATCH_UP = { delay: 250, timeoutMs: 2000 };

const hasNoneBehind = (streams: readonly StreamHealth[]): boolean => streams.every(({ behind }) => behind.length === 0);

export async function replicaFindings({ store, space, settings }: SpaceContext): Promise<Finding[]> {
  if (settings.replicas === 1) return [];
  const streams = await retry({ ...CATCH_UP, until: hasNoneBehind }, () => readStreamHealth(store, space));
  return [...leaderlessFindings(streams), ...missingFindings(streams), ...behindFindings(streams)];
}

function leaderlessFindings(streams: readonly NamedHealth[]): Finding[] {
  const leaderless = streams.filter(({ isAvailable, isAbsent }) => !isAvailable && !isAbsent).map(({ name }) => name);
  if (leaderless.length === 0) return [];
  const message = `these streams have no leader, so writes to them fail: ${leaderless.join(", ")}`;
  const remedy =
    countStopped(streams) > 0
      ? 'if a server is stopped, start it; if the brokers log "last msgid mismatch", do not restart them, but follow docs/operate/repair-stream.md'
      : "if it lasts, read the brokers' logs";
  const next = `an election takes seconds, so check again; ${remedy}`;
  return [{ check: CHECK, level: "error", message, next }];
}

function missingFindings(streams: readonly StreamHealth[]): Finding[] {
  const servers = new Set(streams.flatMap(({ missing }) => missing));
  return [...servers].map((server) =>
    warning(
      CHECK,
      `server ${server} is not storing its replicas of the space's streams`,
      "check that it is running, can reach the other servers and has free disk space; do not stop another server",
    ),
  );
}

/** Such a server confirms new writes, but cannot lead the stream. So writes can stop if another server stops now. */
function behindFindings(streams: readonly NamedHealth[]): Finding[] {
  const servers = new Set(streams.flatMap(({ behind }) => behind));
  return [...servers].map((server) => {
    const names = streams.filter(({ behind }) => behind.includes(server)).map(({ name }) => name);
    return warning(
      CHECK,
      `server ${server} is still copying messages of these streams: ${names.join(", ")}`,
      "check again in a minute, and stop no other server until it has finished",
    );
  });
}
