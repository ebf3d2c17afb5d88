/** What the turns of an ACP, A2A or terminal agent depend on. */
import type { SenderFilter } from "../../../../shared/messaging/contract/accept-from.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { ReasoningStreams } from "../answers/without-reasoning.ts";
import type { RunnerContext } from "../context.ts";
import type { Exchanges } from "../peers/exchanges.ts";
import type { Parents } from "../peers/parents.ts";
import type { Permissions } from "../permissions/permissions.ts";
import type { Store } from "../store.ts";
import type { WorkflowTurns } from "../work/open-workflow-turns.ts";
import type { InputQueue } from "./queue.ts";

export type TurnContext = RunnerContext & {
  readonly session: Session;
  readonly store: Store;
  readonly queue: InputQueue;
  readonly accepts: SenderFilter;
  /** Whether the program's only conversation is for one sender. See `../inbox/reservation.ts`. */
  readonly isReserved: boolean;
  readonly permissions: Permissions;
  readonly workflows: WorkflowTurns;
  readonly parents: Parents;
  readonly streams: ReasoningStreams;
  readonly exchanges: Exchanges;
  /**
   * Questions that the agent is sending to others. A quick reply can arrive before its question is recorded, so the
   * handling of incoming messages waits for these.
   */
  readonly sending: Set<Promise<unknown>>;
};
