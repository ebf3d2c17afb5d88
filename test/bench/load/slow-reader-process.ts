/** A client that handles one post a second, and reports what it retains after a garbage collection. */
import { setTimeout as sleep } from "node:timers/promises";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { answerParent } from "../support/child.ts";

type Job = { name: "read"; server: string; state: string; actor: string; limits: object } | { name: "measure" };

answerParent(async (job: Job) => {
  if (job.name === "read") {
    const session = await connect({
      servers: [job.server],
      credentials: signedIn({ actor: job.actor, state: job.state }),
      limits: job.limits,
    });
    await session.join("general");
    session.onItem(() => sleep(1000));
    return undefined;
  }
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  return (heapUsed + external) / 2 ** 20;
});
