/** An endpoint whose work ignores cancellation, and that records when each piece of it starts and ends. */
import { signedIn } from "../../../shared/local/signed-in.ts";
import { defineAction, defineCluster, handlersOf, hostEndpoint, z } from "../../../shared/sdk/endpoint/index.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import type { WorkflowSpace } from "../../support/workflows/workflow-space.ts";

const SHOP = "com.example.shop";
const io = { input: z.object({ what: z.string() }), output: z.object({}) };
const CLUSTER = defineCluster({
  urn: `${SHOP}.v1`,
  revision: 1,
  commands: [
    { name: "read", class: "ephemeral", effect: "read", ...io },
    { name: "write", class: "ephemeral", effect: "write", ...io },
    defineAction({ name: "job", ...io }),
  ],
});

/** The source of a step named `what`. */
export const shopStep = (what: string, command = "write", options = ""): string =>
  `cotal.call("${SHOP}", "${command}", { what: "${what}" }, { name: "${what}", ${options} })`;

/** The source of a clean-up named `what`, which does nothing after success. */
export const undoStep = (what: string, options = ""): string =>
  `cotal.defer((ending) => (ending === "completed" ? null : ${shopStep(what)}), { name: "${what}", ${options} });`;

export type Shop = Awaited<ReturnType<typeof openShop>>;

export async function openShop(space: WorkflowSpace) {
  const started: string[] = [];
  const finished: string[] = [];
  /** What each piece of work waits for, or throws. */
  const work = new Map<string, () => unknown>();
  const answer = async ({ what }: { what: string }) => {
    started.push(what);
    await work.get(what)?.();
    finished.push(what);
    return {};
  };
  await space.json("endpoint", "assign", SHOP, "--owner", space.session.me.principal.owner);
  const served = await hostEndpoint(
    { servers: [space.url], credentials: signedIn({ actor: "steps", state: space.state }) },
    {
      endpoint: SHOP,
      clusters: [CLUSTER],
      handlers: handlersOf(CLUSTER, { read: answer, write: answer, job: answer }),
      onTrouble: () => undefined,
    },
  );
  space.defer(() => served.drain());
  return {
    runs: runsOf(await space.actor("shopper", ["run", "approve", SHOP])),
    started,
    finished,
    work,
    fail: (what: string): void => void work.set(what, () => Promise.reject(new Error(`cannot ${what}`))),
    /** Returns the function that lets the work finish. */
    hold: (what: string): (() => void) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      work.set(what, () => promise);
      space.defer(resolve);
      return resolve;
    },
    reset: (): void => {
      started.length = finished.length = 0;
      work.clear();
    },
  };
}
