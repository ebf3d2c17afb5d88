/**
 * Changes a space's accounts while clients that never retry send and read. Every consumer's ack wait is an hour here, so a
 * message that is left to it never arrives.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { jetstreamManager } from "@nats-io/jetstream";
import type { Msg } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { ensureBrokerTrust } from "../../../services/trust/broker-trust.ts";
import { ensureSpaceTrust } from "../../../services/trust/space-trust.ts";
import { withSystemConnection } from "../../../services/trust/system-account.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { waitingPulls } from "../../support/broker/raw-jetstream.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";
import { neverRedeliver } from "../../messaging/support/never-redeliver.ts";

const SEND_EVERY_MS = 70;

describe.each([
  { brokers: "one broker", cluster: false },
  { brokers: "three brokers", cluster: true },
])("with $brokers", ({ cluster }) => {
  let space: TestSpace;
  let count = 0;
  beforeAll(async () => {
    space = await startSpace({ cluster });
  });
  afterAll(() => space?.stop());

  const trust = (command: string, ...args: string[]) =>
    space.trust(command, "--space", "main", "--server", space.url, ...args);
  const revoke = (user = newKey("user").publicKey) => trust("revoke", "--users", user);

  async function storedJwt(account: "front" | "store" | "auth"): Promise<string> {
    const subject = `$SYS.REQ.ACCOUNT.${ensureSpaceTrust(space.state, "main").keys[account].publicKey}.CLAIMS.LOOKUP`;
    return withSystemConnection(space.url, await ensureBrokerTrust(space.state), async ({ nc }) =>
      (await nc.request(subject, "", { timeout: 10_000 })).string(),
    );
  }

  /** Sends requests to a role with two holders, and direct messages to one of them, until the result is awaited. */
  async function startTraffic(): Promise<() => Promise<void>> {
    const role = `role${(count += 1)}`;
    const caller = await space.sessions.minted({ actor: `caller${count}` });
    const handled: string[] = [];
    const holders = [];
    for (const [at, server] of [space.servers[0], space.servers.at(-1)].entries()) {
      const holder = await space.sessions.minted({ actor: `holder${count}x${at}`, role }, { servers: [server] });
      holder.onRequest(({ text }) => (handled.push(text), text));
      holders.push(holder);
    }
    onTestFinished(async () => {
      await Promise.all([caller, ...holders].map((session) => session.close()));
    });
    await neverRedeliver(await space.store());

    const sent: string[] = [];
    const failures: unknown[] = [];
    const sending: Promise<unknown>[] = [];
    const send = async (text: string): Promise<void> => {
      if (sent.push(text) % 2 === 0) {
        await caller.dm(holders[1].me.id, text);
        return;
      }
      const status = await (await caller.request({ role }, text)).result();
      if (status.state !== "answered") failures.push(status);
    };
    const sendNext = () => sending.push(send(`message ${sent.length}`).catch((error) => failures.push(error)));
    const timer = setInterval(sendNext, SEND_EVERY_MS);
    onTestFinished(() => clearInterval(timer));
    await until("traffic flows", () => handled.length > 4);
    return async () => {
      clearInterval(timer);
      await expect.poll(() => failures.length > 0 || sent.every((text) => handled.includes(text))).toBe(true);
      expect(failures).toEqual([]);
      await Promise.all(sending);
      expect(failures).toEqual([]);
      expect(handled.toSorted()).toEqual(sent.toSorted());
    };
  }

  test("space sends only the accounts that have changed", async () => {
    const accounts = () => Promise.all([storedJwt("store"), storedJwt("front"), storedJwt("auth")]);
    const [store, front, auth] = await accounts();
    const expectAllHandledOnce = await startTraffic();
    // A JWT that is signed within the same second can be identical.
    await sleep(1000);
    await trust("space");
    expect(await accounts()).toEqual([store, front, auth]);
    await trust("space", "--connections", "5000");
    expect(await accounts()).toEqual([store, expect.not.stringContaining(front), auth]);
    await trust("space", "--disk-bytes", String(2 ** 40));
    expect(await storedJwt("store")).not.toBe(store);
    await expectAllHandledOnce();
  });

  test("revocations delay no message until its ack wait, and repeat none", async () => {
    const expectAllHandledOnce = await startTraffic();
    for (let run = 0; run < 3; run += 1) expect(await revoke()).toEqual({ kind: "revoked", space: "main", users: 1 });
    await expectAllHandledOnce();
  });

  test.each(["role queue", "inbox"])(
    "a plain client's %s repeats what went to a dead pull, and nothing that the client holds",
    async (kind) => {
      const role = `role${(count += 1)}`;
      const credential = await space.mint({ actor: `plain${count}`, role });
      const { principal, uid, connId } = credential.view;
      const sender = await space.sessions.minted({ actor: `sender${count}` });
      const [nc, store] = [await space.connect(credential), await space.store()];
      await neverRedeliver(store);
      const isRole = kind === "role queue";
      const [stream, durable] = isRole
        ? ["TASK_main", `svc_${role}`]
        : ["DM_main", `dm_${principal.owner}-${principal.actor}-${uid}`];
      const send = (text: string) =>
        isRole ? sender.ask(role, text) : sender.dm(`${principal.owner}.${principal.actor}`, text);
      // This client neither takes, acknowledges nor renews anything, and its reply subject has a shape of its own.
      const reply = `_INBOX_${connId}.a.b.c.d`;
      const held: string[] = [];
      const hold = (message: Msg) =>
        message.reply && held.push(message.json<{ parts: { text: string }[] }>().parts[0].text);
      nc.subscribe(reply, { callback: (_error, message) => void hold(message) });
      const pull = () =>
        nc.publish(`$JS.API.CONSUMER.MSG.NEXT.${stream}.${durable}`, '{"batch":1,"expires":29000000000}', { reply });

      pull();
      await send("before");
      await expect.poll(() => held).toEqual(["before"]);
      pull();
      pull();
      await expect.poll(() => waitingPulls(store, stream, durable)).toBe(2);
      const previous = await storedJwt("store");
      const revoking = revoke();
      await expect.poll(() => storedJwt("store")).not.toBe(previous);
      // The broker stores a JWT before it applies it.
      await sleep(500);
      await send("to a dead pull");
      pull();
      await expect.poll(() => held).toEqual(["before", "to a dead pull"]);
      pull();
      await send("after");
      expect(await revoking).not.toHaveProperty("lateDeliveries");

      pull();
      await send("last");
      await expect.poll(() => held).toEqual(["before", "to a dead pull", "after", "last"]);
      const info = await (await jetstreamManager(store)).consumers.info(stream, durable);
      expect(info).toMatchObject({ num_ack_pending: 4, num_redelivered: 1 });
    },
  );

  test("a key rotation delays no message until its ack wait, and repeats none", async () => {
    const expectOldKeysHandledOnce = await startTraffic();
    expect(await trust("rotate")).toEqual({ kind: "rotated", space: "main", keys: 7 });
    await expectOldKeysHandledOnce();

    await Promise.all([space.provisioner.kill("SIGTERM"), space.delivery.kill("SIGTERM")]);
    space.delivery.restart();
    await Promise.all([space.provisioner.restart(), space.delivery.ready()]);
    const expectNewKeysHandledOnce = await startTraffic();
    expect(await trust("finish-rotation")).toEqual({ kind: "rotation-finished", space: "main", keys: 7, switched: 2 });
    await expectNewKeysHandledOnce();
  });
});
