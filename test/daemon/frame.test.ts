/** The service frame against a real broker and ledger, using the delivery service's keys. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { readDeliveryKeys } from "../../services/delivery/keys.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { CredentialRow, ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { joinSpace } from "../../shared/daemon/join.ts";
import { type SpaceScope, openScope } from "../../shared/daemon/scope.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { scopeOptions } from "../support/spaces/scope.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

let space: TestSpace;
beforeAll(async () => {
  space = await startSpace();
});
afterAll(() => space.stop());

const join = (scope: SpaceScope) => joinSpace(scope, readDeliveryKeys(scope.keysPattern, scope.space), "delivery");

async function open() {
  const opened = await openScope({ ...scopeOptions("delivery", space), lifeSeconds: 3600 }, join);
  onTestFinished(opened.close);
  return opened;
}

test("a failed opening stops work, releases its lease and then closes connections, even if a stop fails", async () => {
  const events: string[] = [];
  let failed: Awaited<ReturnType<typeof join>> | undefined;
  const opening = openScope(scopeOptions("delivery", space), async (scope) => {
    const { store } = (failed = await join(scope));
    scope.onClose(() => events.push(`close, connected: ${store.isUp()}`));
    scope.onStop(() => Promise.reject(new Error("cannot stop")));
    scope.onStop(() => store.nc.flush().then(() => events.push("stop")));
    throw new Error("cannot open");
  });
  await expect(opening).rejects.toThrow("cannot open");
  expect(events).toEqual(["stop", "close, connected: true"]);
  expect([failed?.front.nc.isClosed(), failed?.store.nc.isClosed()]).toEqual([true, true]);
  const { incarnation } = await open();
  expect(incarnation.instanceId).toBe(failed?.incarnation.instanceId);
  expect(incarnation.epoch).toBeGreaterThan(failed?.incarnation.epoch ?? Infinity);
});

test.each(["the standard user", "an additional user"])(
  "a JWT of %s expires with its ledger row, before and after renewal",
  async (which) => {
    const { identity, me, renew } = await open();
    const store = await space.store();
    const openedAt = Date.now();
    const clock = vi.spyOn(Date, "now").mockReturnValue(openedAt + 60_000);
    onTestFinished(() => clock.mockRestore());
    const user = which === "the standard user" ? identity.store : { ...identity.store, user: newKey("user") };
    const credential = await identity.credential("membership-rw", user, {});
    const expiries = async () => {
      const row = await new Bucket(store, spaceNames("main").bucket.auth).get(
        ledgerKey.cred(me.uid, credential.userKey),
      );
      return [credential.expires(), CredentialRow.parse(row?.value).exp];
    };
    const first = credential.expires();
    await renew();
    expect(await expiries()).toEqual([first, first]);

    clock.mockReturnValue((first - 1000) * 1000);
    await renew();
    expect(await expiries()).toEqual([first + 2600, first + 2600]);
  },
);
