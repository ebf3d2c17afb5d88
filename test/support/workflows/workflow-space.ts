/** A local space for workflow tests, with hosts in the test's process and an endpoint that records its calls. */
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { CotalError, ErrorCode, Outcome, type Session } from "../../../shared/sdk/index.ts";
import { deniedCall } from "../../../shared/endpoints/client/call-errors.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { defineAction, defineCluster, handlersOf, hostEndpoint, z } from "../../../shared/sdk/endpoint/index.ts";
import type { RunState } from "../../../shared/workflows/contract/shapes.ts";
import { TWO_OF_EACH } from "../harness/two-of-each.ts";
import { withDaemons } from "../programs/cli.ts";
import { until } from "../until.ts";
import { type TestHost, type TestHostSettings, openTestHost } from "./workflow-host.ts";
import { type LocalSpace, createLocalSpace } from "../spaces/local-space.ts";
import { deferGroup, extend } from "../spaces/fixture.ts";

export const ENDPOINT = "com.example.steps";
export const ALL_CHANNELS = ["--subscribe", ">", "--publish", ">"];

const Text = z.object({ text: z.string() });
const io = { input: Text, output: Text };
const CLUSTER = defineCluster({
  urn: `${ENDPOINT}.v1`,
  revision: 1,
  commands: [
    { name: "echo", class: "ephemeral", effect: "read", ...io },
    { name: "write", class: "ephemeral", effect: "write", ...io },
    defineAction({ name: "job", ...io }),
  ],
});

export type WorkflowSpace = Awaited<ReturnType<typeof startWorkflowSpace>>;

/** `daemons` are the optional daemons to start as processes. The manager gets the personas `coder` and `reviewer`. */
export async function startWorkflowSpace(...daemons: ("manager" | "workflow")[]) {
  return extend(await createLocalSpace(), (space) => addWorkflows(space, daemons));
}

async function addWorkflows(space: LocalSpace, daemons: readonly string[]) {
  const folder = join(space.root, "files");
  mkdirSync(folder);
  for (const name of ["coder", "reviewer"]) {
    const header = `name: ${name}\nagent: scripted\nallowPublish: [replies]`;
    writeFileSync(join(folder, `${name}.md`), `---\n${header}\n---\nHelp.\n`);
  }
  await space.up([withDaemons(...daemons), ...(daemons.includes("manager") ? ["--personas", folder] : [])]);
  await space.audit();
  const login = (actor: string) => ({ servers: [space.url], credentials: signedIn({ actor, state: space.state }) });
  const actor = async (name: string, capabilities: string[], access = ALL_CHANNELS): Promise<Session> => {
    await space.json("actor", "grant", name, ...access, ...capabilities.flatMap((each) => ["--capability", each]));
    return space.sessions.own({ ...login(name), presence: false });
  };
  const { owner } = (await actor("steps", ["serve"])).me.principal;
  await space.json("endpoint", "assign", ENDPOINT, "--owner", owner);
  const { handlers, ...endpoint } = recordingEndpoint();
  const troubles: string[] = [];
  let refusals = 0;
  const served = await hostEndpoint(login("steps"), {
    endpoint: ENDPOINT,
    clusters: [CLUSTER],
    handlers,
    onServed: ({ result }) => {
      if (result === ErrorCode.ResourceExhausted) refusals += 1;
    },
    onTrouble: ({ message }) => void troubles.push(message),
  });
  // A test may have left the space stopped or full.
  space.defer(() => served.drain().catch(() => undefined));
  const keep = deferGroup<TestHost>(space, (host) => host.close().catch(() => undefined));
  const session = await actor("person", ["run", "approve", "spawn", ENDPOINT]);
  const runs = runsOf(session);
  const startRun = async (source: string): Promise<string> =>
    (await runs.start({ source, input: { endpoint: ENDPOINT } })).runId;
  return {
    ...endpoint,
    troubles,
    /** How many requests the endpoint has refused for lack of capacity. */
    refusals: () => refusals,
    served,
    /** Serves the same commands under another name. */
    serve: async (name: string): Promise<void> => {
      await space.json("endpoint", "assign", name, "--owner", owner);
      const other = await hostEndpoint(login("steps"), { endpoint: name, clusters: [CLUSTER], handlers });
      space.defer(() => other.drain().catch(() => undefined));
    },
    folder,
    session,
    runs,
    actor,
    startRun,
    finish: async (source: string) => runs.result(await startRun(source)),
    openHost: async (settings?: TestHostSettings): Promise<TestHost> => {
      const host = await openTestHost(space, settings);
      if (!TWO_OF_EACH) return keep(host);
      const second = await openTestHost(space, settings);
      return keep({
        ...host,
        close: async () => {
          await Promise.all([host.close(), second.close()]);
        },
      });
    },
    /** For a final state, also waits for the cleanup. */
    untilState: (runId: string, state: RunState) =>
      until(`the run is ${state}`, async () => {
        const run = await runs.get(runId);
        return (run.state === state && !run.stopping) || JSON.stringify(run);
      }),
    untilPending: (runId: string, name: string) =>
      until(`the step ${name} is pending`, async () => {
        const { steps } = await runs.steps(runId);
        return steps.some((step) => step.name === name && step.state === "pending") || JSON.stringify(steps);
      }),
  };
}

/**
 * Returns its text. Text that starts with `busy` fails twice first, with `throw`, `denied` or `quota` always fails,
 * and with `slow` takes 100 ms. Held text waits for its release.
 */
function recordingEndpoint() {
  const calls: { text: string; requestId: string; from: string; at: number; signal: AbortSignal }[] = [];
  const held = new Map<string, Promise<void>>();
  const callsWith = (text: string) => calls.filter((call) => call.text === text);
  const answer = async (
    { text }: { text: string },
    { requestId, from, signal }: Omit<(typeof calls)[number], "text" | "at">,
  ) => {
    calls.push({ text, requestId, from, signal, at: Date.now() });
    if (text.startsWith("busy") && callsWith(text).length <= 2) {
      throw new CotalError(ErrorCode.Unavailable, "busy", {
        outcome: text.endsWith("?") ? Outcome.Unknown : Outcome.NotExecuted,
      });
    }
    if (text.startsWith("throw")) throw new Error(text);
    if (text.startsWith("denied")) throw deniedCall("another command", "another.subject");
    if (text.startsWith("quota"))
      throw new CotalError(ErrorCode.ResourceExhausted, "over quota", { outcome: Outcome.NotExecuted });
    if (text.startsWith("slow")) await pause(100);
    if (held.has(text)) await Promise.race([held.get(text), once(signal, "abort")]);
    return { text };
  };
  const hold = (text: string): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    held.set(text, promise);
    return resolve;
  };
  return { calls, callsWith, hold, handlers: handlersOf(CLUSTER, { echo: answer, write: answer, job: answer }) };
}

/** The source of a step that calls the recording endpoint. */
export const callStep = (command: string, text: string, options = ""): string =>
  `cotal.call("${ENDPOINT}", "${command}", { text: "${text}" }, { name: "${command}", ${options} })`;
