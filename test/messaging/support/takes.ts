/** Sends raw takes (§8.1), including ones that the SDK would never send. */
import { randomUUID } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { dotForm, type Principal } from "../../../shared/core/contract/principals.ts";
import { AnycastTakesAnswer } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import type { TestSpace } from "../../support/spaces/space.ts";
import type { Minted } from "../../support/spaces/clients.ts";

export type RawHolder = {
  readonly nc: NatsConnection;
  readonly me: Principal;
  readonly role: string;
  /** `ok`, a code, `nobody`, or `silence`. */
  readonly take: (
    body: object | string,
    options?: { readonly reply?: string; readonly ms?: number },
  ) => Promise<string>;
  /** A valid body for tests to modify. */
  readonly body: (seq: number, id: string, change?: object) => Promise<object>;
};

export async function rawHolder(space: TestSpace, minted: Minted, role: string): Promise<RawHolder> {
  const nc = await space.connect(minted);
  const me = minted.view.principal;
  const subject = `cotal.${space.spaces[0] ?? "main"}.take.${role}.${dotForm(me)}`;
  return {
    nc,
    me,
    role,
    take: async (body, { reply = `${subject}.reply.${randomUUID()}`, ms = 4000 } = {}) => {
      const answers = nc.subscribe(reply, { max: 1 });
      nc.publish(subject, typeof body === "string" ? body : JSON.stringify(body), { reply });
      const timer = setTimeout(() => answers.unsubscribe(), ms);
      for await (const message of answers) {
        clearTimeout(timer);
        if (message.headers?.code === 503) return "nobody";
        const said = message.json<{ ok: boolean; code?: string }>();
        return said.ok ? "ok" : String(said.code);
      }
      return "silence";
    },
    body: async (seq, id, change = {}) => {
      const asked = await space.call("anycast-takes", {}, { as: minted, endpoint: EndpointName.Delivery });
      const { epoch } = AnycastTakesAnswer.parse(asked);
      return { from: { id: dotForm(me), name: me.actor }, seq, id, count: 1, epoch, ...change };
    },
  };
}
