/** In a space with sign-in, endpoint instances connect through the auth callout, which can shut them out at once. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { newKey } from "../../shared/core/keys/keys.ts";
import { startLink } from "../support/broker/tcp-link.ts";
import { ENDPOINT } from "../support/endpoints/clock-endpoint.ts";
import { stopProcess } from "../support/faults/stopped.ts";
import { type AuthService, startAuthService } from "../support/identity/auth-service.ts";
import {
  type SignedInHosts,
  expectFastRevocation,
  expectFastTakeover,
  manyCommands,
  signedInHosts,
} from "../support/identity/signed-in-hosts.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";

let space: TestSpace;
let auth: AuthService;
let hosts: SignedInHosts;

beforeAll(async () => {
  space = await startSpace({ auth: "user" });
  auth = await startAuthService(space);
  await space.delivery.ready();
  const callAuth = (command: string, args: unknown) =>
    space.call(command, args, { endpoint: "auth", deadlineMs: 45_000 });
  hosts = await signedInHosts({ auth, url: space.url, callAuth, call: space.call });
});
afterAll(() => space.stop());

test("W131.07 a takeover shuts out the predecessor without waiting for its credential to expire", async ({
  annotate,
}) => {
  await annotate(`${Math.round(await expectFastTakeover(hosts))} ms`);
});

test("W131.07 retiring an actor shuts out the instances that it hosts", async ({ annotate }) => {
  await annotate(`${Math.round(await expectFastRevocation(hosts))} ms`);
});

test("removing the capability serve shuts out the actor's instances", async () => {
  const { expectShutOut } = await hosts.eagerHost("narrowed");
  await hosts.callAuth("actor-narrow", { owner: hosts.owner, actor: "narrowed", capabilities: [] });
  await expectShutOut();
});

test("an instance's JWT does not work without its key", async () => {
  const { logIn } = await hosts.eagerHost("keyed");
  await expect(logIn(newKey("user").sign)).rejects.toThrow(/authorization violation/i);
  await (await logIn()).close();
});

test("a starting instance waits for an auth service that does not answer its login", async () => {
  const link = await startLink(Number(new URL(space.url).port));
  let wasFrozen = false;
  link.onConnection(() => {
    // The session connects first, and registers the instance.
    if (wasFrozen || link.connections() === 0) return;
    wasFrozen = true;
    stopProcess(auth.pid());
  });
  const troubles: string[] = [];
  const starting = hosts.host("patient", { onTrouble: ({ code }) => troubles.push(code) }, [link.url]);
  try {
    await Promise.race([starting, until("its login is rejected", () => troubles.length > 0)]);
  } finally {
    process.kill(auth.pid(), "SIGCONT");
  }

  const { instanceId } = await starting;
  const caller = await hosts.session("waiting", ENDPOINT);
  const { data } = await caller.endpoints.call(ENDPOINT, "now", undefined, { instance: instanceId });
  expect([troubles[0], data]).toEqual(["unauthenticated", { by: "patient" }]);
});

test.each([70, 100])("an endpoint serves %i commands", async (count) => {
  const hosted = manyCommands(count);
  await space.call("endpoint-assign", { endpoint: hosted.endpoint, owner: hosts.owner });
  await hosts.host("many", hosted);
  const caller = await hosts.session(`caller${count}`, hosted.endpoint);
  for (const by of ["command-0", `command-${count - 1}`]) {
    expect((await caller.endpoints.call(hosted.endpoint, by, undefined)).data).toEqual({ by });
  }
});
