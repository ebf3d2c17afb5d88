/**
 * The space for end-to-end fan-out measurements: a broker with Cotal's accounts, provisioner and delivery processes,
 * and a credential per member. Streams are unlimited so that backlogs can be counted.
 */
import { jetstreamManager } from "@nats-io/jetstream";
import { daemonMemory } from "../../../launcher/processes/daemon-memory.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { type DeliveryService, type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { markerOf } from "../../support/messaging/stored-copies.ts";
import { pause } from "../live/jobs.ts";
import type { Minted } from "../../support/spaces/clients.ts";

export const SPACE = "main";
export const ALL = "bench.>";

export type FanoutSetup = {
  readonly space: TestSpace;
  readonly delivery: DeliveryService;
  /** May read and post in every channel of the bench. */
  readonly member: (actor: string) => Promise<Minted>;
  /** Makes it a durable member from now on. */
  readonly join: (who: Minted, channel: string) => Promise<void>;
  /** Publishes posts and resolves once every member has its copies. */
  readonly post: (channel: string, count: number) => Promise<void>;
  /** The sender of the posts. */
  readonly poster: Minted;
  /** Encodes a post from this sender. */
  readonly body: (channel: string) => string;
  readonly close: () => Promise<void>;
};

const AT_ONCE = 1000;

export async function openFanoutSetup(text: string): Promise<FanoutSetup> {
  const space = await startSpace({ delivery: false });
  // As the launcher starts it.
  const { env, flags } = daemonMemory("delivery");
  const delivery = space.startDelivery(() => ({ ...env, NODE_OPTIONS: flags.join(" ") }));
  const close = async (): Promise<void> => {
    await space.stop();
  };
  try {
    await delivery.ready();
    const store = await space.store();
    const { streams } = await jetstreamManager(store);
    const names = spaceNames(SPACE);
    for (const stream of [names.chat, names.dlv]) await streams.update(stream, { max_msgs_per_subject: -1 });
    const member = (actor: string) => space.mint({ actor, subscribe: [ALL], publish: [ALL] });
    const poster = await member("poster");
    const { principal } = poster.view;
    let number = 0;
    const body = (channel: string): string => {
      number += 1;
      const from = { id: dotForm(principal), name: "poster" };
      const id = String(number).padStart(26, "0");
      return JSON.stringify({ id, ts: Date.now(), space: SPACE, from, channel, parts: [{ kind: "text", text }] });
    };
    return {
      space,
      delivery,
      member,
      body,
      poster,
      join: async (who, channel) => {
        const { frontier } = (await space.call("frontier", { channel }, { as: who })) as { frontier: number };
        const args = { channel, cursor: frontier };
        await space.call("durable-join", args, { as: who, endpoint: EndpointName.Delivery });
      },
      post: async (channel, count) => {
        const subject = spaceSubjects(SPACE).chat(principal, channel);
        for (let sent = 1; sent < count; sent += 1) {
          store.publish(subject, body(channel));
          if (sent % AT_ONCE === 0) await store.flush();
        }
        const { seq } = (await store.request(subject, body(channel), { timeout: 60_000 })).json() as { seq: number };
        while (((await markerOf(store))?.sequence ?? 0) < seq) await pause(20);
      },
      close,
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}
