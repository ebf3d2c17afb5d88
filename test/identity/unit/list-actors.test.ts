/** The listing of active actors, while its index is not ready and with an auth service that lacks it. */
import { expect, onTestFinished, test, vi } from "vitest";
import { listActiveActors } from "../../../cli/identity/list-actors.ts";
import { listActors } from "../../../services/auth/authority/list-actors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

const ACTIVE = { actor: "lead", state: "active" };

/** An auth service that answers `onlyActive` with this error. */
const refusingWith = (code: ErrorCode) => ({
  askAuth: async (_command, { onlyActive }) => {
    if (onlyActive) throw notExecuted(code, "refused", "none");
    return { actors: [ACTIVE, { actor: "run", state: "revoked" }] };
  },
});

test("the CLI filters all actors itself only if the auth service is too old", async () => {
  expect(await listActiveActors(refusingWith(ErrorCode.ContractMismatch))).toEqual([ACTIVE]);
  await expect(listActiveActors(refusingWith(ErrorCode.Unavailable))).rejects.toMatchObject({ code: "unavailable" });
});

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
