/** What a caller's `ListTasks` asks for. */
import type { A2aTaskQuery } from "../../../shared/requests/contract/a2a-tasks.ts";
import type { Progress } from "./progress.ts";

export type PageQuery = Omit<A2aTaskQuery, "startedAt" | "checks">;

export const matchesStatus = ({ states, since }: PageQuery, { state, at }: Progress): boolean =>
  at >= since && (states?.includes(state) ?? true);
