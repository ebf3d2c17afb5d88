/**
 * Checks that the brokers' stored data fits the number of brokers that are about to start. nats-server deletes a single
 * broker's streams when it joins a cluster, and does not load a member's replicated streams when it runs alone.
 *
 * It reads nats-server's own files, so it also recognises the volumes of earlier versions.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { listIfThere, readIfThere } from "../../shared/core/files.ts";
import { readTrustJson, trustPaths, writePrivate } from "../../shared/identity/keys/folder.ts";

const GUIDE = "docs/operate/scale.md#grow-to-three-brokers";

const StreamFile = z.looseObject({ num_replicas: z.number() });

type Store = {
  readonly path: string;
  /** The replica count of each stream. It is `undefined` if the stream's file is encrypted. */
  readonly replicas: readonly (number | undefined)[];
  readonly hasClusterLog: boolean;
};

const entriesOf = (folder: string): string[] =>
  existsSync(folder) ? listIfThere(folder).map((name) => join(folder, name)) : [];

function readStore(path: string): Store {
  const accounts = entriesOf(join(path, "jetstream"));
  const streams = accounts.flatMap((account) => entriesOf(join(account, "streams")));
  const files = streams.flatMap((stream) => readIfThere(join(stream, "meta.inf")) ?? []);
  return {
    path,
    replicas: files.map((text) => StreamFile.safeParse(parseJson(text)).data?.num_replicas),
    hasClusterLog: accounts.some((account) => existsSync(join(account, "_js_", "_meta_"))),
  };
}

/** `volumes` is the parent of the brokers' data volumes. */
const readStores = (volumes: string): Store[] => entriesOf(volumes).map((volume) => readStore(join(volume, "store")));

export function assertCanJoinCluster(volumes: string): void {
  const single = readStores(volumes).find(({ replicas, hasClusterLog }) => replicas.length > 0 && !hasClusterLog);
  if (single === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${single.path} has the data of a single broker, which would be deleted if it joined a cluster`,
    `start again without deploy/cluster.yml, and run deploy/grow; see ${GUIDE}`,
  );
}

export function assertCanRunAlone(volumes: string): void {
  const member = readStores(volumes).find(({ replicas }) => replicas.some((count = 1) => count > 1));
  if (member === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${member.path} has the data of a cluster's member, which a single broker cannot serve`,
    `start again with deploy/cluster.yml; to use one broker, take a backup and restore it with one replica; see ${GUIDE}`,
  );
}

const clusterNumberFile = (state: string): string => join(trustPaths(state).root, "cluster-number.json");

/** The number of the cluster that has the data, or 0 if the deployment has not grown. */
export const latestCluster = (state: string): number => readTrustJson(clusterNumberFile(state), z.int()) ?? 0;

/**
 * `deploy/grow` numbers each cluster that it creates, and keeps the earlier volumes. This refuses to start those again,
 * because they would look healthy, but lack everything that was written since.
 */
export function recordCluster(state: string, number: number): void {
  const latest = latestCluster(state);
  if (number > latest) writePrivate(clusterNumberFile(state), String(number));
  if (number >= latest) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    "these Compose files use the broker's volume from before deploy/grow, whose data is out of date",
    "use the checkout that has compose.generated.yml, without -f and without COMPOSE_FILE in your shell",
  );
}
