/** The flooding member of the `flood` benchmark. It reconnects like any client, and floods until its parent stops it. */
import { setTimeout as sleep } from "node:timers/promises";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { parseCreds } from "../../../shared/identity/keys/creds.ts";
import { flooder } from "../../support/messaging/floods.ts";
import { answerParent } from "../support/child.ts";
import { pipelined } from "../live/jobs.ts";

export type FloodOrder = {
  readonly kind: "requests" | "pages" | "posts";
  readonly url: string;
  readonly creds: string;
};

function repeat(inFlight: number, act: () => Promise<unknown>): void {
  void pipelined(Infinity, inFlight, () => act().catch(() => sleep(10)));
}

answerParent(async ({ kind, url, creds }: FloodOrder): Promise<void> => {
  if (kind !== "requests") {
    const session = await connect({ servers: [url], credentials: { kind: "static", text: creds }, presence: false });
    return repeat(64, () => (kind === "pages" ? session.history("past", { limit: 500 }) : session.send("noise", "x")));
  }
  const credential = parseCreds(creds);
  const { nc, isUp } = await openConnection({
    servers: [url],
    name: "flood",
    authenticator: { jwt: () => credential.jwt, sign: credential.sign },
    inboxPrefix: inboxPrefix(credential.view.uid, credential.view.inboxNonce),
    reconnect: { kind: "endless" },
  });
  const flood = flooder(nc, credential);
  repeat(1, () => (isUp() ? flood.historyRequests(500, "past") : sleep(10)));
});
