/** Forwarding to the primary, with faults that a real broker cannot produce on demand. */
import { expect, test } from "vitest";
import { createRemotePrimary } from "../../../services/auth/authority/forwarding.ts";
import { assertJetStreamMembers } from "../../../services/auth/authority/liveness.ts";
import { notPrimary } from "../../../services/auth/authority/dependencies.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { noRespondersError } from "../../../shared/endpoints/client/call-errors.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { OWNER } from "../../support/identity/authority-dependencies.ts";
import { failure } from "../../support/refusal.ts";

const alice = { owner: OWNER, actor: "alice" };
const agent = { by: "agent" } as const;

/** Returns the given responses in order, then succeeds. Counts requests. */
function primary(...thrown: readonly CotalError[]) {
  let asked = 0;
  const call = (() => {
    const error = thrown[asked];
    asked += 1;
    return error === undefined ? Promise.resolve({ data: {} }) : Promise.reject(error);
  }) as unknown as Call;
  return { elsewhere: createRemotePrimary(call), asked: () => asked };
}

test("PI.01 retries while the primary does not respond or has stepped down", async () => {
  const { elsewhere, asked } = primary(noRespondersError("auth", "auth enrol"), notPrimary());
  await elsewhere.begin(alice, agent);
  expect(asked()).toBe(3);
});

test("returns the holder's rejection immediately", async () => {
  const refused = notExecuted(ErrorCode.Unavailable, "its name is not free yet", "ask again");
  const { elsewhere, asked } = primary(refused);
  expect(await failure(elsewhere.begin(alice, agent))).toBe(refused);
  expect(asked()).toBe(1);
});

test("rejects immediately when too many requests are waiting", async () => {
  const nobody = noRespondersError("auth", "auth enrol");
  let isHeld = false;
  let asked = 0;
  const call = (() => {
    asked += 1;
    return isHeld ? Promise.resolve({ data: {} }) : Promise.reject(nobody);
  }) as unknown as Call;
  const elsewhere = createRemotePrimary(call);
  const waiting = Array.from({ length: 32 }, () => elsewhere.begin(alice, agent));
  await expect.poll(() => asked).toBeGreaterThanOrEqual(32);
  expect(await failure(elsewhere.begin(alice, agent))).toBe(nobody);
  isHeld = true;
  await Promise.all(waiting);
});

/** A connection with no responders. */
const silent = (cluster: string | undefined) =>
  ({
    nc: { info: { cluster }, subscribe: () => ({ unsubscribe: () => undefined }), publish: () => undefined },
    inboxPrefix: "_INBOX_x",
  }) as unknown as Parameters<typeof assertJetStreamMembers>[0];

test("PI.01 the primary can be on a standalone server, but not on a cluster server of unknown membership", async () => {
  expect(await failure(assertJetStreamMembers(silent("c"), [{ serverId: "N1" }, { serverId: "N1" }]))).toMatchObject({
    code: ErrorCode.Unavailable,
    next: expect.stringContaining("restart any server") as unknown,
  });
  await assertJetStreamMembers(silent(undefined), [{ serverId: "N1" }]);
});
