/**
 * What a remote manager may ask the space's managers to do for it, with the `relay` command. No operation takes an
 * owner: that comes from the caller's instance authority.
 */
import { z } from "zod";
import { ApprovalRequest, Checkpoint } from "../../../shared/checkpoints/contract/shapes.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { AgentEnrolArgs, AgentRef, EnrolledAgent } from "../../../shared/identity/contract/managed-identities.ts";
import { LaunchRow, NameRow, SpawnGoal } from "../../../shared/agents/rows.ts";
import { SessionOpenAnswer, SessionOpenArgs } from "../../../shared/delegation/contract/commands.ts";
import { HandleHolder } from "../../../shared/delegation/contract/handles.ts";
import { AttachGrant } from "../../../shared/delegation/contract/sessions.ts";
import { UnreadAnswer, UnreadArgs } from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import { RunState } from "../run-states.ts";
import { PersonasRow } from "../shared-state.ts";
import { PoolInfo } from "../../../shared/pools/contract/commands.ts";

const nothing = z.null();
const name = AgentRef.shape.actor;
const Agent = z.object(AgentRef.omit({ owner: true }).shape);
const { token, deadline } = Checkpoint.shape;

/**
 * Each operation's `[argument schema, result schema]`. A `NameRow` reserves a name for one agent, and a `LaunchRow`
 * assigns a spawn goal to one manager.
 */
export const RELAY_OPERATIONS = {
  readName: [name, NameRow.nullable()],
  /** Returns false if the row is no longer `expected`. */
  writeName: [z.object({ name, expected: NameRow.nullable(), next: NameRow }), z.boolean()],
  ownNames: [nothing, z.array(name)],
  /** Returns `null` unless the goal is assigned to the caller. */
  readLaunch: [SpawnGoal, LaunchRow.nullable()],
  advanceLaunch: [z.object({ goal: SpawnGoal, next: LaunchRow }), LaunchRow.nullable()],
  /** Whether the goal has finished. Also true if it is not assigned to the caller. */
  hasResult: [SpawnGoal, z.boolean()],
  hasRunEnded: [z.string().regex(ID_TOKEN), z.boolean()],
  runState: [z.string().regex(ID_TOKEN), RunState],
  /** Answers only for the caller's own agents. */
  unread: [UnreadArgs, UnreadAnswer],
  personas: [nothing, PersonasRow.nullable()],
  /** The pools that the caller's agents may work on. */
  pools: [nothing, z.array(PoolInfo)],
  enrol: [z.object(AgentEnrolArgs.omit({ spawner: true, name: true }).shape), EnrolledAgent],
  resume: [Agent, EnrolledAgent],
  takeOver: [Agent, z.object({ epoch: z.number() })],
  retire: [Agent, nothing],
  despawnChildren: [Agent, nothing],
  requestApproval: [
    z.object({ token, deadline, ...ApprovalRequest.pick({ prompt: true, source: true, details: true }).shape }),
    Checkpoint,
  ],
  /** With `wait`, returns when the approval is settled, or after a few seconds. */
  readApproval: [z.object({ token, wait: z.boolean() }), Checkpoint.nullable()],
  cancelApproval: [token, Checkpoint],
  /** This and the next two operations are for attach sessions. */
  signSession: [HandleHolder, AttachGrant],
  openSession: [SessionOpenArgs, SessionOpenAnswer.extend({ servingUid: z.string() })],
  closeSession: [AttachGrant, nothing],
} as const;

export type RelayOperation = keyof typeof RELAY_OPERATIONS;
export type RelayArgs<N extends RelayOperation> = z.infer<(typeof RELAY_OPERATIONS)[N][0]>;
export type RelayResult<N extends RelayOperation> = z.infer<(typeof RELAY_OPERATIONS)[N][1]>;
export type RelayApi = { readonly [N in RelayOperation]: (args: RelayArgs<N>) => Promise<RelayResult<N>> };
export type Relay = <N extends RelayOperation>(operation: N, args: RelayArgs<N>) => Promise<RelayResult<N>>;

export const isRelayOperation = (text: string): text is RelayOperation => Object.hasOwn(RELAY_OPERATIONS, text);
