/** An exchange that overlaps `cotal actor rotate` must not get a final error, which would end the client's session. */
import { describe, expect, test } from "vitest";
import { takeOver, takeoverOpId } from "../../../services/auth/ledger/takeover.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { bearerOf, memoryAuth } from "../../support/identity/memory-auth.ts";

const BODY = { space: "main", idToken: "subject:person", actor: "alice" };
const PEER = { listener: ListenerKind.Loopback, address: "127.0.0.1" };

/** Wraps a ledger so that `before` runs ahead of each read and write. */
const intercept = (store, before) => ({
  ...store,
  ...Object.fromEntries(
    ["read", "create", "cas"].map((name) => [name, (...args) => before().then(() => store[name](...args))]),
  ),
});

/**
 * Runs one exchange. Before its ledger operation number `start`, a takeover runs until its credentials are revoked. It
 * finishes before operation number `finish`. Returns `undefined` if the exchange has fewer than `start` operations.
 */
async function overlap(start, finish) {
  let before = async () => undefined;
  const auth = memoryAuth({ around: (store) => intercept(store, () => before()) });
  const { principal, uid } = await bearerOf(auth, "alice");
  const [revoked, released] = [Promise.withResolvers(), Promise.withResolvers()];
  let count = 0;
  let takeover: Promise<number> | undefined;
  let previous = Promise.resolve();
  const step = async () => {
    const index = count++;
    if (index === start) {
      takeover = takeOver(auth.ledger.store(), { principal, uid, opId: takeoverOpId(uid, 1), fromEpoch: 1 }, () => {
        revoked.resolve();
        return released.promise;
      });
      await revoked.promise;
    }
    if (index !== finish) return;
    released.resolve();
    await takeover;
  };
  before = () => (previous = previous.then(step));
  const { status } = await auth.exchange(BODY, PEER);
  if (takeover === undefined) return undefined;
  before = async () => undefined;
  released.resolve();
  await takeover;
  return { status, operations: count, retried: (await auth.exchange(BODY, PEER)).status };
}

describe("an exchange during a takeover", () => {
  test("succeeds or can be retried, wherever the takeover starts and ends", async () => {
    const statuses = new Set();
    for (let start = 0; await overlap(start, start); start += 1) {
      const { operations } = await overlap(start, Infinity);
      for (let finish = start; finish <= operations; finish += 1) {
        const { status, retried } = await overlap(start, finish);
        expect({ start, finish, status, retried }).toMatchObject({
          status: expect.toBeOneOf([200, 503]),
          retried: 200,
        });
        statuses.add(status);
      }
    }
    expect(statuses).toEqual(new Set([200, 503]));
  });
});
