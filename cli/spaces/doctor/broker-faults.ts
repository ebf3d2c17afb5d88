/**
 * Asks the broker itself whether a server is missing or holds too much, or a stream is lost. These faults can silence
 * daemons that are running, so the checks need none of them.
 */
import { existsSync } from "node:fs";
import { z } from "zod";
import { retry } from "../../../shared/core/async/retry.ts";
import { apiRequest } from "../../../shared/core/broker/api.ts";
import { createGather } from "../../../shared/core/broker/cluster/gather.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { isUnreachable } from "../../../shared/core/contract/errors.ts";
import { streamNamesExport } from "../../../shared/core/contract/exports.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import {
  ADVISED_RAFT_GROUPS,
  type ClusterHealth,
  MANY_RAFT_GROUPS,
  isComplete,
  lacksMajority,
  readClusterHealth,
} from "../../../shared/spaces/cluster-health.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { describeLoss, streamNames } from "../../../shared/spaces/stream-record.ts";
import { connectAs } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";

export const BROKER_CHECK = "broker servers";

export type BrokerFaults = {
  readonly findings: readonly Finding[];
  /** No daemon can be checked through this server. */
  readonly stopsSpace: boolean;
  /** The cluster works, but one of its servers does not answer. */
  readonly isServerMissing?: boolean;
};

/** Only the cluster's leader names the silent members, and its election takes up to nine seconds. */
const ELECTION_MS = 12_000;

const Names = z.looseObject({ total: z.int(), streams: z.array(z.string()).nullable() });

/** Returns `undefined` without an operator's credential, or if no server reports its health. */
export async function findBrokerFaults(target: Target): Promise<BrokerFaults | undefined> {
  const file = trustPaths(target.state).operatorCreds(target.space);
  if (!existsSync(file)) return undefined;
  const { connection } = await connectAs(target, { kind: "static", file });
  try {
    const gather = createGather(connection);
    const health = await retry({ until: isConclusive, delay: 250, timeoutMs: ELECTION_MS }, () =>
      readClusterHealth(gather),
    );
    if (health === undefined) return undefined;
    if (lacksMajority(health)) return { findings: [isolatedFinding(health)], stopsSpace: true };
    const lost = await lostStreamFindings(connection, target.space);
    return {
      findings: [...silentFindings(health), ...lost, ...raftGroupFindings(health)],
      stopsSpace: lost.length > 0,
      isServerMissing: !isComplete(health),
    };
  } finally {
    await connection.close();
  }
}

const isConclusive = (health: ClusterHealth | undefined): boolean =>
  health === undefined || isComplete(health) || lacksMajority(health) || health.silent.length > 0;

function isolatedFinding({ size, answering }: ClusterHealth): Finding {
  return {
    check: BROKER_CHECK,
    level: "error",
    message: `server ${answering.join(" and ")} has lost its peers: only ${answering.length} of ${size} servers can be reached through it, so the daemons were not checked`,
    next: "start the other servers, or repair the network between them; to check the space from another, pass its address with --server",
  };
}

export function raftGroupFindings({ raftGroups }: Pick<ClusterHealth, "raftGroups">): Finding[] {
  const [server, count = 0] = Object.entries(raftGroups).toSorted(([, a], [, b]) => b - a)[0] ?? [];
  if (count < MANY_RAFT_GROUPS) return [];
  return [
    {
      check: BROKER_CHECK,
      level: "warning",
      message: `server ${server} holds ${count} Raft groups; beyond about ${ADVISED_RAFT_GROUPS}, a cluster is busy even while idle, and recovers slowly`,
      next: "in a space with many agents, run cotal space inboxes --replicas 1: its inboxes then need no groups, but recently acknowledged messages can arrive again when a broker is lost; or move spaces to another cluster; see docs/operate/sizing.md",
    },
  ];
}

function silentFindings(health: ClusterHealth): Finding[] {
  if (isComplete(health)) return [];
  const others = health.answering.join(" and ");
  const servers = health.silent.length > 0 ? health.silent.map((name) => `server ${name}`) : ["a server"];
  return servers.map((server) => ({
    check: BROKER_CHECK,
    level: "error",
    message: `${server} does not answer: it is stopped, frozen, or cut off from ${others}`,
    next: "bring it back, and stop no other server meanwhile; if it is lost for good, follow docs/operate/replace-broker.md",
  }));
}

async function lostStreamFindings(connection: Connection, space: string): Promise<Finding[]> {
  try {
    const present = await listStreams(connection, space);
    const lost = streamNames(space).filter((name) => !present.includes(name));
    return lost.length === 0 ? [] : [{ check: "store shape", level: "error", ...describeLoss(space, lost) }];
  } catch (thrown) {
    // No answer is not a loss. The provisioner's checks report streams that are unavailable.
    if (isUnreachable(thrown)) return [];
    throw thrown;
  }
}

async function listStreams({ nc }: Connection, space: string): Promise<string[]> {
  const { localSubject } = streamNamesExport(space);
  const names: string[] = [];
  for (;;) {
    const { total, streams } = Names.parse(
      await apiRequest(nc, localSubject, "list streams", { offset: names.length }),
    );
    names.push(...(streams ?? []));
    if (streams === null || streams.length === 0 || names.length >= total) return names;
  }
}
