/** Calls the commands, and runs the actions, of one of the `manager` endpoint's clusters. */
import type { z } from "zod";
import { badRequest } from "../../core/contract/errors.ts";
import { addBuiltinEndpoint } from "../../endpoints/client/builtin-digests.ts";
import type { ClusterDeclaration, CommandName } from "../../endpoints/contract/schema/declare.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import type { Session } from "../../sdk/session/types.ts";

/** Options of `Agents.spawn`, `turn`, `ask`, `exec`, `diff` and `land`. */
export type AgentGoalOptions = {
  /** The idempotency key. Repeating a call with the same id and arguments waits for the first call's result. */
  readonly goalId?: string;
  /** Stops waiting. The work continues unless you call `cancel`. */
  readonly signal?: AbortSignal;
};

export type Transport = Pick<Session, "call" | "goals">;

export type ManagerCalls<Command extends string> = {
  readonly request: <T>(command: Command, args: object, answer: z.ZodType<T>) => Promise<T>;
  /** Submits an action, and waits for its result. */
  readonly runAction: (command: Command, args: object, options?: AgentGoalOptions) => Promise<unknown>;
};

const DEADLINE_MS = 20_000;

export function managerCalls<Cluster extends ClusterDeclaration>(
  session: Transport,
  cluster: Cluster,
): ManagerCalls<CommandName<Cluster>> {
  addBuiltinEndpoint(EndpointName.Manager, cluster);
  return {
    request: async (command, args, answer) =>
      answer.parse((await session.call(EndpointName.Manager, command, args, { deadlineMs: DEADLINE_MS })).data),
    runAction: async (command, args, { goalId, signal } = {}) => {
      const goal = await session.goals.submit(
        EndpointName.Manager,
        command,
        args,
        goalId === undefined ? {} : { id: goalId },
      );
      return goal.result(signal === undefined ? {} : { signal });
    },
  };
}

/** Validates arguments, and drops the undefined fields that canonical JSON would reject. */
export function checked<T>(schema: z.ZodType<T>, args: T): T {
  const parsed = schema.safeParse(args);
  if (parsed.success) return JSON.parse(JSON.stringify(parsed.data)) as T;
  const [issue] = parsed.error.issues;
  throw badRequest(`invalid ${issue?.path.join(".") || "arguments"}: ${issue?.message}`);
}
