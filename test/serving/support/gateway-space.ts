/** A space with an in-process gateway. Each test creates its own service, processor, application and caller. */
import { generateKeyPairSync } from "node:crypto";
import { join } from "node:path";
import { expect } from "vitest";
import { administrationHandlers } from "../../../services/serving/administration.ts";
import type { ServingStore } from "../../../services/serving/store.ts";
import { directPage } from "../../../shared/core/broker/storage/reads.ts";
import { decode } from "../../../shared/serving/contract/codec.ts";
import { PolicyAnswer } from "../../../shared/serving/contract/commands.ts";
import { type Key, recordIn, servingKey } from "../../../shared/serving/rows/keys.ts";
import {
  Active,
  type CommandOf,
  type Configuration,
  Operation,
  type SignedSend,
} from "../../../shared/serving/rows/records.ts";
import type { CallContext } from "../../../shared/endpoints/server/handlers.ts";
import { type Invocation, ServingClient } from "../../../shared/serving/index.ts";
import { commandRequest, publicKeyHex, signSend } from "../../../shared/serving/client/signing.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { type ProcessorSetup, hostApplication, joinAsDaemon } from "./parts.ts";
import { extend } from "../../support/spaces/fixture.ts";

export type GatewaySpace = Awaited<ReturnType<typeof startGatewaySpace>>;
export type TestService = Awaited<ReturnType<typeof createService>>;
export type Answer = { readonly code: number; readonly [field: string]: unknown };

export const startGatewaySpace = async () => extend(await startSpace(), addGateway);

async function addGateway(space: TestSpace) {
  const parts = await joinAsDaemon(space);
  space.defer(parts.close);
  const gateway = await parts.startGateway();
  const { text: hostCredential } = await space.mint({ actor: "application", capabilities: ["serve"] });
  return { parts, gateway, hostCredential };
}

export async function post(url: string, route: "command" | "read", body: unknown): Promise<Answer> {
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(`${url}/serving/v1/${route}`, request);
  return { code: response.status, ...((await response.json()) as object) };
}

/** The application echoes its payload. It answers `hold` only after `release`, and `large` with 65 bytes. */
async function startApplication(space: GatewaySpace, service: string) {
  const { parts, hostCredential: credential } = space;
  const setup = { url: space.url, credential, service, endpoint: `com.example.${service}`, origin: parts.origin };
  const [invocations, cancellations]: [Invocation[], Invocation[]] = [[], []];
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  await space.call("endpoint-assign", { endpoint: setup.endpoint, owner: "acme" });
  const host = await hostApplication(setup, {
    handle: async (invocation) => {
      invocations.push(invocation);
      if (invocation.payload.toString() === "hold") await released;
      return invocation.payload.toString() === "large" ? "x".repeat(65) : invocation.payload;
    },
    onCancel: (invocation) => void cancellations.push(invocation),
  });
  const stop = (): Promise<void> => (release(), host.drain());
  space.defer(stop);
  return { setup, invocations, cancellations, release, stop };
}

export async function createService(space: GatewaySpace, name: string) {
  const { parts, gateway } = space;
  const { store } = parts;
  const application = await startApplication(space, name);
  const { endpoint } = application.setup;
  const created = Promise.withResolvers<void>();
  const handlers = administrationHandlers({
    ...parts,
    url: gateway.url,
    maxInputs: 1,
    onPublish: () => created.resolve(),
  });
  const admin = async (command: string, args: object = {}, from = "local.operator"): Promise<unknown> =>
    handlers[command]?.({ name, ...args } as never, { from, signal: AbortSignal.timeout(60_000) } as CallContext);

  const published = admin("publish", { endpoint });
  await created.promise;
  const configuration = (await store.findService(name)) as Configuration;
  let processor = parts.startProcessor(configuration);
  await published;
  const addCaller = (actor: string, policy: object = {}, capabilities = [endpoint]) =>
    createCaller(space, `${name}_${actor}`, capabilities, (args) => admin("policy", { ...args, ...policy }));
  return {
    application,
    configuration,
    endpoint,
    admin,
    addCaller,
    caller: await addCaller("ci"),
    stopProcessor: () => processor.stop(),
    startProcessor: (setup?: ProcessorSetup) => (processor = parts.startProcessor(configuration, setup)),
    slots: async () => (await store.read(configuration.service, servingKey.active))?.value.slots,
  };
}

async function createCaller(
  space: GatewaySpace,
  actor: string,
  capabilities: readonly string[],
  setPolicy: (args: object) => Promise<unknown>,
) {
  const {
    gateway,
    parts: { store },
  } = space;
  const { principal: who } = (await space.mint({ actor, capabilities })).view;
  const key = generateKeyPairSync("ed25519").privateKey;
  const { profile } = PolicyAnswer.parse(await setPolicy({ caller: who, publicKey: publicKeyHex(key) }));
  const options = { profile, key, journal: join(space.state, "journal") };
  const deadline = Date.now() + 500_000;
  return {
    who,
    ...options,
    client: new ServingClient(options),
    sign: (
      operation: number,
      text: string,
      changes: Partial<CommandOf<"submit">> = {},
      sequence?: number,
    ): SignedSend => {
      const payload = Buffer.from(text).toString("hex");
      return signSend(
        profile,
        key,
        { kind: "submit", operation, codec: 1, revision: 1, deadline, payload, ...changes },
        sequence,
      );
    },
    /** Sends once, without waiting. */
    offer: (signed: SignedSend, url = gateway.url) => post(url, "command", commandRequest(signed, 0)),
    /** Sends until the response is final. */
    settle: async (signed: SignedSend, url = gateway.url): Promise<Answer> => {
      for (;;) {
        const answer = await post(url, "command", commandRequest(signed, 8000));
        if (answer.code !== 202) return answer;
      }
    },
    history: (operation: number) =>
      historyOf(store, profile.service, servingKey.operation(profile.principal, operation)),
  };
}

/** The phase of each different record that was ever stored for an operation, in a commit or under its key. */
async function historyOf(
  { nc, stream, subjects }: ServingStore,
  service: number,
  key: Key<Operation>,
): Promise<string[]> {
  const phases = new Map<string, string>();
  for (const source of [servingKey.active, key]) {
    const { messages } = await directPage(nc, stream, { filter: subjects.record(service, source), batch: 1000 });
    for (const { data } of messages) {
      const record = source === key ? decode(Operation, data) : recordIn(decode(Active, data), key);
      if (record !== undefined) phases.set(JSON.stringify(record), record.phase);
    }
  }
  return [...phases.values()];
}

/** Matches a response at any resource revision, which changes when a record is copied from its commit to its key. */
export function atAnyRevision(response: unknown): object {
  return JSON.parse(JSON.stringify(response), (name, value: object) =>
    name === "resource" ? { ...value, revision: expect.any(Number) as unknown } : value,
  ) as object;
}
