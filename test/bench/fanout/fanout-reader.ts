/**
 * A member process that drains its backlog, using the SDK or plain nats.js with the same credential. Exits with its
 * parent.
 */
import { connect as dial, credsAuthenticator } from "@nats-io/transport-node";
import { DEFAULT_LIMITS, connect } from "../../../shared/sdk/index.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { dlvDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import { parseCreds } from "../../../shared/identity/keys/creds.ts";
import { answerParent } from "../support/child.ts";
import { type SideName, complete, pause, perSecond } from "../live/jobs.ts";
import { drainByPulls } from "../live/pulls.ts";

export type Return = {
  readonly side: SideName;
  readonly url: string;
  readonly space: string;
  readonly creds: string;
  readonly channel: string;
  /** The backlog size. */
  readonly count: number;
};

/** Copies per second, from the first pull to the last ack. */
const SIDES: Readonly<Record<SideName, (order: Return) => Promise<number>>> = {
  ours: async ({ url, creds, channel, count }) => {
    const session = await connect({
      servers: [url],
      credentials: { kind: "static", text: creds },
      presence: false,
    });
    const { class: kind, shortfall } = await session.join(channel, { replay: false });
    if (kind !== "durable" || shortfall !== undefined) throw new Error(`joined ${kind}: ${shortfall ?? ""}`);
    const began = performance.now();
    let rate = 0;
    let taken = 0;
    for await (const item of session.inbox({ dm: false, role: false })) {
      taken += 1;
      if (taken < count) continue;
      item.ack();
      rate = perSecond(count, began);
      break;
    }
    complete("catch-up", session.stats().acked, count);
    await session.drain();
    // Outstanding pulls last until they expire and would consume the next round's messages.
    await pause(DEFAULT_LIMITS.pullExpiresMs + 100);
    return rate;
  },
  bare: async ({ url, space, creds, count }) => {
    const { view } = parseCreds(creds);
    const prefix = inboxPrefix(view.uid, view.inboxNonce);
    const authenticator = credsAuthenticator(new TextEncoder().encode(creds));
    const nc = await dial({ servers: url, authenticator, inboxPrefix: prefix });
    const rate = await drainByPulls(nc, {
      stream: spaceNames(space).dlv,
      durable: dlvDurable(view.principal, view.uid),
      reply: `${prefix}.bench`,
      count,
      pulls: DEFAULT_LIMITS.pulls,
    });
    await nc.close();
    return rate;
  },
};

answerParent((order: Return): Promise<unknown> => SIDES[order.side](order));
