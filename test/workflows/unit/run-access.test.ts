/** What keeps a run from the connection that all journals share. */
import { expect, test, vi } from "vitest";
import { RunRevoked } from "../../../services/workflow/runs/admission.ts";
import { createRunAccess } from "../../../services/workflow/runs/run-access.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

function setUp() {
  const renewed = [];
  const login = vi.fn<() => Promise<object>>(async () => ({ renewWhileOpen: (user) => renewed.push(user) }));
  const connect = vi.fn<() => Promise<object>>(async () => ({ nc: {}, close: async () => undefined }));
  const host = {
    store: { admission: { read: async () => undefined } },
    incarnation: { instanceId: "host" },
    identities: { login },
    journals: async () => "appended",
    connect,
  };
  return { access: createRunAccess(host, "run"), login, connect, renewed };
}

test("a run whose login is denied gets no journal", async () => {
  const { access, login } = setUp();
  login.mockRejectedValueOnce(notExecuted(ErrorCode.PermissionDenied, "ended"));
  await expect(access.openJournal()).rejects.toBeInstanceOf(RunRevoked);
});

test.each([
  ["a renewal is denied", "permission-denied", ({ renewed }) => renewed[0].close()],
  ["the run is unloaded", "unavailable", ({ access }) => access.close()],
])("appends and connections end when %s", async (_, code, end) => {
  const parts = setUp();
  const append = await parts.access.openJournal();
  expect(await append()).toBe("appended");
  await end(parts);
  for (const use of [append, () => parts.access.connect(true)]) {
    await expect(use()).rejects.toMatchObject({ code });
  }
});

test("only the first connection can reuse the journal's login", async () => {
  const { access, login } = setUp();
  await access.openJournal();
  await access.connect(true);
  expect(login).toHaveBeenCalledTimes(1);
  await access.connect(true);
  expect(login).toHaveBeenCalledTimes(2);
});

test("a run whose permissions do not fit in a credential still gets its journal", async () => {
  const { access, login } = setUp();
  login.mockRejectedValueOnce(notExecuted(ErrorCode.ResourceExhausted, "too large"));
  expect(await (await access.openJournal())()).toBe("appended");
  expect(login).toHaveBeenLastCalledWith({ runId: "run", takeoverId: "host" });
});

test("a login that the broker rejects can be retried", async () => {
  const { access, connect } = setUp();
  connect.mockRejectedValueOnce(notExecuted(ErrorCode.Unauthenticated, "timed out"));
  await expect(access.connect(false)).rejects.toMatchObject({ code: "unavailable", outcome: "not-executed" });
});
