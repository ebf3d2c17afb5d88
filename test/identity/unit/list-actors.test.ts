/** The listing of active actors, while its index is not ready. */
import { expect, onTestFinished, test, vi } from "vitest";
import { listActors } from "../../../services/auth/authority/list-actors.ts";

test("a listing is not reported as complete while the index still reads", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const scan = Promise.withResolvers();
  const deps = { activeActors: { catchUp: () => scan.promise, read: async () => [] }, maxReplyRowBytes: () => 1000 };
  const early = listActors(deps, { onlyActive: true });
  await vi.runAllTimersAsync();
  expect(await early).toEqual({ actors: [], unreadable: [], cursor: 0 });
  scan.resolve(undefined);
  expect(await listActors(deps, { onlyActive: true, cursor: 0 })).toEqual({ actors: [], unreadable: [] });
});
