/**
 * The rows through which managers coordinate (§13.7). A `NameRow` (record kind `epname`) reserves a name for one agent,
 * and a `LaunchRow` (`goaleff`) assigns a spawn goal to one manager. Neither is ever deleted.
 */
import { z } from "zod";
import { CustomSpawnArgs } from "./contract/manager-shapes.ts";
import { dashForm } from "../core/contract/principals.ts";
import { EndpointName } from "../endpoints/contract/wire/names.ts";
import { recordKey } from "../endpoints/rows/record-kinds.ts";

/** A manager instance at one epoch. A name's `runtimeOwner` is the one that last started the agent. */
const Executor = z.strictObject({ instanceId: z.string(), processEpoch: z.number() });
export type Executor = z.infer<typeof Executor>;

export const Spawner = z.object({ principal: z.object({ owner: z.string(), actor: z.string() }), uid: z.string() });

/** An accepted spawn. `gen` is the submission's stream sequence, which tells two uses of one goal id apart. */
export const SpawnGoal = z.object({ caller: Spawner, goalId: z.string(), gen: z.number(), args: CustomSpawnArgs });
export type SpawnGoal = z.infer<typeof SpawnGoal>;

/**
 * The states that may follow each state of a name. `preserved` means that the agent is on standby or its manager has shut
 * down, `relaunching` that it is being started again after that, and `draining` that it is being retired.
 */
const NAME_TRANSITIONS = {
  claimed: ["launching", "released"],
  launching: ["live", "draining"],
  live: ["preserved", "draining"],
  preserved: ["relaunching", "draining"],
  relaunching: ["live", "draining"],
  draining: ["released"],
  released: ["claimed"],
} as const;

const nameFields = {
  v: z.literal(1),
  owner: z.string(),
  name: z.string(),
  /** The manager instance and its id for the agent. A released name keeps those of its last agent. */
  manager: z.string(),
  agentId: z.string(),
};
/** `secretDigest` is the digest of the agent secret. */
const claimed = { ...nameFields, claimant: SpawnGoal, secretDigest: z.string() };
const enrolled = { ...claimed, lifecycleUid: z.string() };

export const NameRow = z.discriminatedUnion("state", [
  z.strictObject({ ...claimed, state: z.literal("claimed") }),
  z.strictObject({ ...enrolled, state: z.literal("launching") }),
  z.strictObject({ ...enrolled, state: z.enum(["live", "preserved", "relaunching"]), runtimeOwner: Executor }),
  z.strictObject({ ...enrolled, state: z.literal("draining"), runtimeOwner: Executor.optional() }),
  z.strictObject({ ...nameFields, state: z.literal("released"), claimant: z.null() }),
]);
export type NameRow = z.infer<typeof NameRow>;

export type NameChange =
  | { readonly state: "launching"; readonly lifecycleUid: string }
  | { readonly state: "live"; readonly lifecycleUid: string; readonly runtimeOwner: Executor }
  | { readonly state: "preserved" | "relaunching" | "draining" | "released" };

/** Returns the changed row, or `undefined` if the transition is not allowed. */
export function changeName(row: NameRow, change: NameChange): NameRow | undefined {
  if (!NAME_TRANSITIONS[row.state].some((state) => state === change.state)) return undefined;
  if (change.state !== "released") return NameRow.parse({ ...row, ...change });
  const { v, owner, manager, agentId } = row;
  return { v, owner, name: row.name, manager, agentId, state: "released", claimant: null };
}

export const nameKey = (owner: string, actor: string): string =>
  recordKey("epname", { endpoint: EndpointName.Manager, nameToken: dashForm({ owner, actor }) });

export const LAUNCH_TRANSITIONS = {
  claimed: ["launching", "settled"],
  launching: ["launched", "settled"],
  launched: ["settled"],
  settled: [],
} as const;

/** The agent that a goal launches. */
const Address = z.strictObject({ nameToken: z.string(), lifecycleUid: z.string() });
/** `enrolment` identifies the one agent that a remote manager has enrolled for the goal. */
const launch = {
  v: z.literal(1),
  executor: Executor,
  attemptId: z.string(),
  ts: z.number(),
  enrolment: z.string().optional(),
};

export const LaunchRow = z.discriminatedUnion("phase", [
  z.strictObject({ ...launch, phase: z.literal("claimed") }),
  z.strictObject({ ...launch, phase: z.enum(["launching", "launched"]), addr: Address }),
  z.strictObject({ ...launch, phase: z.literal("settled"), addr: Address.optional() }),
]);
export type LaunchRow = z.infer<typeof LaunchRow>;

export type LaunchChange =
  | { readonly phase: "launching"; readonly addr: z.infer<typeof Address> }
  | { readonly phase: "launched" | "settled" };

/**
 * Returns the changed row, or `undefined` if not allowed. A manager (`by`) other than the executor may only settle it.
 */
export function changeLaunch(row: LaunchRow, change: LaunchChange, by: string, ts: number): LaunchRow | undefined {
  const isAllowed = LAUNCH_TRANSITIONS[row.phase].some((phase) => phase === change.phase);
  if (!isAllowed || (by !== row.executor.instanceId && change.phase !== "settled")) return undefined;
  return LaunchRow.parse({ ...row, ...change, ts });
}

export const launchKey = ({ caller: { principal, uid }, goalId, gen }: Omit<SpawnGoal, "args">): string =>
  recordKey("goaleff", { endpoint: EndpointName.Manager, ...principal, uid, goalId, sourceSeq: gen });

/** Matches the launch rows of one caller. */
export const launchFilter = ({ owner, actor, uid }: Readonly<Record<"owner" | "actor" | "uid", string>>): string =>
  `goaleff.${EndpointName.Manager}.${owner}.${actor}.${uid}.>`;
