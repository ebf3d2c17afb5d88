/**
 * A minimal third-party server that uses raw NATS instead of Cotal's serving code. It sends scripted replies, valid or
 * not, and also serves the delivery service's artifact and registry reads.
 */
import { randomBytes } from "node:crypto";
import { type Msg, type NatsConnection, headers } from "@nats-io/transport-node";
import { generateLifecycleUid } from "../../../shared/core/contract/principals.ts";
import type { Contract } from "../../../shared/endpoints/contract/schema/contract.ts";
import { describeFor } from "../../../shared/endpoints/contract/schema/descriptor.ts";
import {
  DESCRIBE,
  type EndpointRequestSubject,
  EndpointName,
  deriveReply,
  endpointToken,
  parseRequestSubject,
} from "../../../shared/endpoints/contract/wire/grammar.ts";
import { type RequestFrame, readRequest } from "../../../shared/endpoints/contract/wire/read-envelope.ts";
import { ROOT } from "../../../shared/core/contract/subjects.ts";
import type { ListedEndpoint } from "../../../shared/endpoints/contract/registry.ts";

export type Received = {
  readonly subject: EndpointRequestSubject;
  readonly request: RequestFrame;
  readonly message: Msg;
  /** Publishes an answer, by default as this server; any object or text. */
  readonly answer: (body: object | string, as?: { readonly instanceId?: string; readonly epoch?: number }) => void;
};

/** Replies directly or returns the reply data. Return `NOTHING` to send no reply. */
export const NOTHING = Symbol("nothing");
export type Behaviour = (received: Received) => unknown;

export type ForeignOptions = {
  readonly nc: NatsConnection;
  readonly space: string;
  readonly endpoint: string;
  readonly instanceId?: string;
  readonly epoch?: number;
  readonly contract?: Contract;
  readonly registrationRevision?: number;
  /** Handlers by command. By default `describe` is answered from the contract. */
  readonly commands: Readonly<Record<string, Behaviour>>;
};

export type Foreign = {
  readonly instanceId: string;
  readonly epoch: number;
  /** All received requests. */
  readonly received: readonly Received[];
  readonly entry: () => ListedEndpoint;
  readonly stop: () => Promise<void>;
};

export async function startForeign(options: ForeignOptions): Promise<Foreign> {
  const { nc, space, endpoint, contract, registrationRevision = 7, epoch = 3 } = options;
  const instanceId = options.instanceId ?? generateLifecycleUid(randomBytes);
  const received: Received[] = [];
  const commands: Record<string, Behaviour> = {
    ...(contract === undefined
      ? {}
      : {
          [DESCRIBE]: () =>
            describeFor({ endpoint, registrationRevision, contract, publicDescriptor: true }, undefined),
        }),
    ...options.commands,
  };
  const take = async (error: Error | null, message: Msg): Promise<void> => {
    const subject = error === null ? parseRequestSubject(message.subject) : undefined;
    if (subject === undefined) return;
    const read = readRequest(message.data);
    if (!read.ok) return;
    const { request } = read;
    const one: Received = {
      subject,
      request,
      message,
      answer: (body, as = {}) => {
        const target = deriveReply(subject, { instanceId, epoch, ...as });
        nc.publish(target, typeof body === "string" ? body : JSON.stringify({ v: 1, id: request.id, ...body }));
      },
    };
    received.push(one);
    const data = await commands[subject.command]?.(one);
    if (data === NOTHING || !request.replyExpected) return;
    one.answer({ ok: true, data });
  };
  const callback = (error: Error | null, message: Msg): void => void take(error, message);
  const token = endpointToken(endpoint);
  const at = `${ROOT}.${space}.ep`;
  const subscriptions = [
    nc.subscribe(`${at}.one.${token}.>`, { queue: token, callback }),
    nc.subscribe(`${at}.all.${token}.>`, { callback }),
    nc.subscribe(`${at}.inst.${token}.${instanceId}.>`, { callback }),
  ];
  await nc.flush();
  return {
    instanceId,
    epoch,
    received,
    entry: () => ({
      endpoint,
      instanceId,
      owner: "local",
      registrationRevision,
      clusterDigests: [...(contract?.clusterDigests ?? [])],
      protocol: { v: 2 },
      epoch,
      state: "ready",
    }),
    stop: async () => {
      for (const subscription of subscriptions) subscription.unsubscribe();
      await nc.flush();
    },
  };
}

/** Mutable data served in place of the delivery service. */
export type RegistryData = {
  /** Texts by digest. */
  readonly artifacts: Map<string, string>;
  endpoints: ListedEndpoint[];
};

/** Serves artifact and registry reads. */
export async function startReads(nc: NatsConnection, space: string, told: RegistryData): Promise<Foreign> {
  return startForeign({
    nc,
    space,
    endpoint: EndpointName.Delivery,
    commands: {
      artifacts: ({ request }) => {
        const { digests } = request.args as { readonly digests: readonly string[] };
        const found = digests.flatMap((digest) => {
          const text = told.artifacts.get(digest);
          return text === undefined ? [] : [{ digest, text }];
        });
        return { artifacts: found, missing: digests.filter((digest) => !told.artifacts.has(digest)) };
      },
      endpoints: () => ({ endpoints: told.endpoints }),
    },
  });
}

export const artifactsOf = (...contracts: readonly Contract[]): Map<string, string> =>
  new Map(contracts.flatMap(({ artifacts }) => artifacts.map(({ digest, text }) => [digest, text] as const)));

/** Forges the broker's "no responders" status, as any client could. */
export function noResponders() {
  return headers(503, "No Responders");
}
