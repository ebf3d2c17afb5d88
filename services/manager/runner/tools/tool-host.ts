/** What the tools of a managed agent depend on. */
import type { Turn, TurnContext } from "../turns/turn.ts";

export type ToolHost = TurnContext & {
  /** The thread whose conversation has this tool server. */
  readonly thread: string | undefined;
  /** The turn that a tool call belongs to now. */
  readonly turn: () => Turn | undefined;
  readonly mayBlockOthers: (turn: Turn) => boolean;
};
