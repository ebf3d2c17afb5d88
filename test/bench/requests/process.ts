/** A holder of the `request-rate` benchmark, or the baseline's tracker. Exits with its parent. */
import { connect as dial } from "@nats-io/transport-node";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { answerParent } from "../support/child.ts";
import { IN_FLIGHT, runBareHolder, runBareTracker } from "./bare.ts";

export type Job = {
  readonly job: "holder" | "bare-holder" | "bare-tracker";
  readonly url: string;
  readonly state: string;
};

answerParent(async ({ job, url, state }: Job) => {
  if (job === "holder") {
    const session = await connect({ servers: [url], role: "echo", credentials: signedIn({ actor: "echo", state }) });
    session.onRequest(({ text }) => `re ${text}`, { concurrency: IN_FLIGHT });
    return;
  }
  const nc = await dial({ servers: url, noAsyncTraces: true });
  await (job === "bare-holder" ? runBareHolder(nc) : runBareTracker(nc));
});
