/**
 * The stored description of a deployment, from which its Compose files are generated. It has no secrets.
 *
 * The same file has the answers of `deploy/setup`, such as the repositories (`setup/answers.ts`).
 */
import { parseDocument } from "yaml";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { SPACE_TOKEN } from "../../shared/core/contract/grammar.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import type { Checkout } from "./checkout.ts";
import { latestCluster } from "../../services/trust/broker-stores.ts";
import { VOLUMES } from "./backup/manifest.ts";
import { Release } from "./release/release.ts";

export const DESCRIPTION = "deploy/setup.json";

export const GENERATED = {
  /** The last entry of COMPOSE_FILE. */
  overlay: "compose.generated.yml",
  /** What the overlay's services extend. It is beside docker-compose.yml, so that relative paths keep their meaning. */
  bases: "compose.generated-bases.yml",
  folder: "deploy/generated",
  /** For the scripts: the name, Docker engine and Compose file of each machine but the first. */
  machines: "deploy/generated/machines",
} as const;

/** The field in which the overlay names its cluster. */
export const CLUSTER_FIELD = "x-cotal-cluster";

/** The services of the brokers. A machine has the name of its broker. */
export const BROKERS = ["broker", "broker-2", "broker-3"] as const;
export const [FIRST_BROKER] = BROKERS;

/** Half of a daemon's instance ids stay free for the processes that replace others. */
export const MAX_INSTANCES = 32;

/** `engine` is a value for `docker --host`. The first machine runs the scripts, and so needs none. */
export const Machine = z.strictObject({
  address: z.ipv4(),
  engine: z
    .string()
    .regex(/^(?:ssh|tcp|unix):\/\/\S+$/)
    .optional(),
});
export type Machine = z.infer<typeof Machine>;

/** Three brokers that `deploy/grow` created. Each growth has the next `number`, which is in the names of its volumes. */
const Cluster = z.strictObject({ number: z.int().min(1), machines: z.array(Machine).length(3).optional() });
export type Cluster = z.infer<typeof Cluster>;

/** By the name of a Compose service. */
const Counts = z.record(z.string(), z.int().min(1).max(MAX_INSTANCES));

const Description = z.looseObject({
  /** What `deploy/upgrade` or `deploy/rollback` last deployed. */
  release: Release.optional(),
  /** Its core image, if it was not built from this checkout. While that is in use, only `deploy/upgrade` builds. */
  heldImage: z.string().optional(),
  /** For each space, how many instances of a daemon serve it, including the shared ones. */
  spaces: z.record(z.string().regex(SPACE_TOKEN), Counts).default({}),
  /** The containers of each service on the first machine. Those of a daemon are shared by all spaces. */
  shared: Counts.default({}),
  /** Whether clients need TLS to connect to the brokers. */
  tls: z.boolean().default(false),
  cluster: Cluster.optional(),
  /** The cluster that an unfinished `deploy/grow` is filling. */
  growth: Cluster.optional(),
  /** The host ports that were given to generated services, so that a later change does not move them. */
  ports: z.record(z.string(), z.int().min(1).max(65_535)).default({}),
});
export type Description = z.infer<typeof Description>;

export function damagedDescription(reason: string): Error {
  const message = `${DESCRIPTION} is damaged: ${reason}`;
  return notExecuted(ErrorCode.FailedPrecondition, message, "correct it, or take it from host.tar in a backup");
}

export function readDescription(checkout: Checkout, state: string = VOLUMES.state): Description {
  // `trim` also removes a byte order mark.
  const json = parseJson(checkout.read(DESCRIPTION)?.trim() ?? "{}");
  if (json === undefined) throw damagedDescription("it is not valid JSON, which has no comments or trailing commas");
  const parsed = Description.safeParse(json);
  if (!parsed.success) throw damagedDescription(z.prettifyError(parsed.error));
  const description = parsed.data;
  const inUse = Number(parseDocument(checkout.read(GENERATED.overlay) ?? "").get(CLUSTER_FIELD) ?? 0);
  // A growth takes effect when the overlay is replaced, because `docker compose up` reads only that.
  if (inUse === description.growth?.number) return afterGrowth(description);
  // Otherwise a growth from a new clone would take the volumes in use for its own unfinished copy.
  if (Math.max(inUse, latestCluster(state)) <= (description.cluster?.number ?? 0)) return description;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${DESCRIPTION} does not describe the cluster that this deployment uses`,
    "take that file from host.tar in your latest backup",
  );
}

export function afterGrowth({ growth, ...description }: Description): Description {
  return { ...description, cluster: growth, tls: description.tls || growth?.machines !== undefined };
}

export function saveDescription(checkout: Checkout, description: Description): void {
  checkout.write(DESCRIPTION, `${JSON.stringify(description, undefined, 2)}\n`, "public");
}
