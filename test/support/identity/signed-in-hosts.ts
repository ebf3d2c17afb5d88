/** Endpoint hosts in a space with sign-in, including one that never stops reconnecting. */
import { connect as connectNats } from "@nats-io/transport-node";
import { expect, onTestFinished } from "vitest";
import { trackAuthenticator } from "../../../shared/core/broker/connection/authenticator.ts";
import { type SessionOptions, connect } from "../../../shared/sdk/index.ts";
import { type HostedEndpoint, handlersOf, hostEndpoint } from "../../../shared/sdk/endpoint/index.ts";
import { DevToken, ExchangePath } from "../../../shared/identity/contract/exchange.ts";
import { RegisterAnswer } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";
import { endpointSubjects } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { CLOCK, ENDPOINT } from "../endpoints/clock-endpoint.ts";
import { until } from "../until.ts";
import type { UserCluster } from "../spaces/cluster-auth.ts";

type Target = Pick<UserCluster, "auth" | "callAuth" | "call"> & { readonly url: string };

export type SignedInHosts = Awaited<ReturnType<typeof signedInHosts>>;

export async function signedInHosts({ auth, callAuth, call, url }: Target) {
  const { owner } = await auth.signIn("cli");
  await call("endpoint-assign", { endpoint: ENDPOINT, owner });
  const idToken = async () => DevToken.parse((await auth.post(ExchangePath.DevToken, {})).body).idToken;
  const grant = async (actor: string, capability: string): Promise<SessionOptions> => {
    await callAuth("actor-grant", { owner, actor, capabilities: [capability] });
    const credentials = { kind: "user", space: "main", actor, idToken, exchange: () => auth.exchangeFile() } as const;
    return { servers: [url], credentials, presence: false };
  };
  const session = async (actor: string, capability: string) => {
    const opened = await connect(await grant(actor, capability));
    onTestFinished(() => opened.close());
    return opened;
  };
  const host = async (actor: string, more: Partial<HostedEndpoint> = {}, servers = [url]) => {
    const handlers = handlersOf(CLOCK, { now: () => Promise.resolve({ by: actor }) });
    const hosted = { endpoint: ENDPOINT, clusters: [CLOCK], handlers, ...more };
    const started = await hostEndpoint({ ...(await grant(actor, "serve")), servers }, hosted);
    onTestFinished(() => started.drain());
    return started;
  };
  const eagerHost = async (actor: string) => startEagerHost(url, await session(actor, "serve"));
  return { owner, callAuth, session, host, eagerHost };
}

/** Registers with a ten-minute credential, and subscribes with a bare client that ignores every rejection. */
async function startEagerHost(url: string, session: Awaited<ReturnType<typeof connect>>) {
  const user = newKey("user");
  const { clusterDigests, artifacts } = compileContract([CLOCK], createValidators());
  const args = {
    endpoint: ENDPOINT,
    userKey: user.publicKey,
    clusterDigests,
    artifacts: artifacts.map(({ text }) => text),
  };
  const { instanceId, credential } = RegisterAnswer.parse((await session.call("provisioner", "register", args)).data);
  await session.close();
  const logIn = (sign = user.sign, reconnect = false) =>
    connectNats({
      servers: url,
      name: instanceId,
      authenticator: trackAuthenticator({ jwt: () => credential?.jwt ?? "", sign }, instanceId).authenticate,
      reconnect,
      maxReconnectAttempts: -1,
      reconnectTimeWait: 10,
      reconnectJitter: 0,
      ignoreAuthErrorAbort: reconnect,
      ignoreClusterUpdates: true,
    });
  const nc = await logIn(user.sign, true);
  onTestFinished(() => nc.close());
  for (const { subject, queue } of endpointSubjects("main").serve(ENDPOINT, instanceId, "now")) {
    nc.subscribe(subject, queue === undefined ? {} : { queue });
  }
  await nc.flush();
  const events: string[] = [];
  void (async () => {
    for await (const { type } of nc.status()) events.push(type);
  })();
  const expectShutOut = async (): Promise<void> => {
    await until("the host is disconnected", () => events.includes("disconnect"));
    await expect(logIn()).rejects.toThrow(/authorization violation/i);
    expect(events).not.toContain("reconnect");
  };
  return { instanceId, uid: session.me.uid, logIn, expectShutOut };
}

/** Returns how long the takeover took, in milliseconds. */
export async function expectFastTakeover({ eagerHost, host, session }: SignedInHosts): Promise<number> {
  const { instanceId, expectShutOut } = await eagerHost("old");
  const startedAt = performance.now();
  expect(await host("new", { instanceId })).toMatchObject({ instanceId, epoch: 2 });
  const elapsedMs = performance.now() - startedAt;
  await expectShutOut();
  const caller = await session("caller", ENDPOINT);
  for (let n = 0; n < 20; n += 1) {
    expect(await caller.endpoints.call(ENDPOINT, "now", undefined)).toMatchObject({ data: { by: "new" }, epoch: 2 });
  }
  return elapsedMs;
}

/** Returns how long the retirement took, in milliseconds. */
export async function expectFastRevocation({ owner, eagerHost, callAuth }: SignedInHosts): Promise<number> {
  const { uid, expectShutOut } = await eagerHost("retired");
  const startedAt = performance.now();
  await callAuth("retire-lifecycle", { owner, actor: "retired", lifecycleUid: uid });
  const elapsedMs = performance.now() - startedAt;
  await expectShutOut();
  return elapsedMs;
}

/** An endpoint whose commands `command-0`, `command-1` and so on each answer with their name. */
export function manyCommands(count: number): Pick<HostedEndpoint, "endpoint" | "clusters" | "handlers"> {
  const commands = Array.from({ length: count }, (_, n) => ({ ...CLOCK.commands[0], name: `command-${n}` }));
  const cluster = { urn: `com.example.many${count}.v1`, revision: 1, commands };
  const handlers = Object.fromEntries(commands.map(({ name }) => [name, () => Promise.resolve({ by: name })]));
  return { endpoint: `com.example.many${count}`, clusters: [cluster], handlers: handlersOf(cluster, handlers) };
}
