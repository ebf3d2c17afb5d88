/** Cotal's side of the `workflow` benchmark: a space under `cotal up`, with default settings. */
import { fork } from "node:child_process";
import { join } from "node:path";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { SYNC_INTERVAL } from "../../../services/trust/server-config.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { withDaemons } from "../../support/programs/cli.ts";
import { until } from "../../support/until.ts";
import { restartBrokerWith } from "../support/broker-config.ts";
import { ask, endChild } from "../support/child.ts";
import type { Engine } from "./engine.ts";
import { type LocalSpace, startLocalSpace } from "../../support/spaces/local-space.ts";

const ENDPOINT = "com.example.steps";
const source = `
  let bytes = 0;
  for (let i = 0; i < cotal.input.steps; i++) {
    bytes += (await cotal.call("${ENDPOINT}", cotal.input.command, { i }, { name: "step" })).length;
  }
  if (cotal.input.suspend) { await wait(message("general", { matches: run().id })); }
  cotal.output(bytes);`;

/** `use` receives an engine whose steps are plain calls, and one whose steps are actions. */
export async function withCotal<T>(
  sync: "default" | "1s",
  use: (calls: Engine, actions: Engine) => Promise<T>,
): Promise<T> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startLocalSpace(withDaemons("workflow"));
  cleanup.defer(space.stop);
  if (sync === "1s") await restartBrokerWith(space, (config) => config.replace(SYNC_INTERVAL, 'sync_interval: "1s"'));
  const { calls, actions } = await openEngines(cleanup, space);
  return await use(calls, actions);
}

type Target = Pick<LocalSpace, "url" | "state"> & { readonly json: (...args: string[]) => Promise<unknown> };

export async function openEngines(cleanup: AsyncDisposableStack, space: Target) {
  const general = ["--subscribe", "general", "--publish", "general"];
  await space.json("actor", "grant", "person", ...general, "--capability", `run,${ENDPOINT}`);
  await space.json("actor", "grant", "steps", "--capability", "serve");
  const session = await connect({
    servers: [space.url],
    credentials: signedIn({ actor: "person", state: space.state }),
  });
  cleanup.defer(session.close);
  await space.json("endpoint", "assign", ENDPOINT, "--owner", session.me.principal.owner);
  const service = fork(join(import.meta.dirname, "step-service.ts"), [space.url, space.state, ENDPOINT]);
  cleanup.defer(() => endChild(service));
  const runs = runsOf(session);
  const finish = async (runId: string, steps: number): Promise<void> => {
    const run = await runs.result(runId);
    if (run.output !== steps * 256) throw new Error(`a run went wrong: ${JSON.stringify(run)}`);
  };
  const engineOf = (command: string): Engine => ({
    run: async (steps) => finish((await runs.start({ source, input: { command, steps } })).runId, steps),
    arrivals: async () => (await ask(service, "arrivals", {})) as number[],
    suspend: async (steps) => {
      const { runId } = await runs.start({ source, input: { command, steps, suspend: true } });
      await until("the run is unloaded", async () => (await runs.get(runId)).state === "waiting", 120_000);
      return async () => {
        await Promise.all([finish(runId, steps), session.send("general", runId)]);
      };
    },
  });
  return { calls: engineOf("work"), actions: engineOf("job") };
}
