/** A local space for workflow tests, with hosts in the test's process and an endpoint that records its calls. */
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { signedIn } from "../../cli/signed-in.ts";
import { deferred } from "../../shared/core/async/deferred.ts";
import { pause } from "../../shared/core/async/wait.ts";
import { CotalError, ErrorCode, Outcome, type Session, connect } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/runs.ts";
import { defineAction, defineCluster, handlersOf, hostEndpoint, z } from "../../shared/sdk/endpoint/index.ts";
import type { RunState } from "../../shared/workflows/contract/shapes.ts";
import { startPlane, withDaemons } from "./cli.ts";
import { until } from "./until.ts";
import { type TestHost, type TestHostSettings, openTestHost } from "./workflow-host.ts";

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
  const folder = mkdtempSync(join(tmpdir(), "cotal-workflow-"));
  for (const name of ["coder", "reviewer"]) {
    const header = `name: ${name}\nagent: scripted\nallowPublish: [replies]`;
    writeFileSync(join(folder, `${name}.md`), `---\n${header}\n---\nHelp.\n`);
  }
  const plane = await startPlane(
    withDaemons(...daemons),
    ...(daemons.includes("manager") ? ["--personas", folder] : []),
  );
  const [sessions, hosts]: [Session[], TestHost[]] = [[], []];
  const login = (actor: string) => ({ servers: [plane.server], credentials: signedIn({ actor, state: plane.state }) });
  const actor = async (name: string, capabilities: string[], access = ALL_CHANNELS): Promise<Session> => {
    await plane.json("actor", "grant", name, ...access, ...capabilities.flatMap((each) => ["--capability", each]));
    const opened = await connect({ ...login(name), presence: false });
    sessions.push(opened);
    return opened;
  };
  const { owner } = (await actor("steps", ["serve"])).me.principal;
  await plane.json("endpoint", "assign", ENDPOINT, "--owner", owner);
  const { handlers, ...endpoint } = recordingEndpoint();
  const troubles: string[] = [];
  let refusals = 0;
  const served = await hostEndpoint(login("steps"), {
    endpoint: ENDPOINT,
    clusters: [CLUSTER],
    handlers,
    onServed: ({ result }) => void (result === ErrorCode.ResourceExhausted && (refusals += 1)),
    onTrouble: ({ message }) => void troubles.push(message),
  });
  const session = await actor("person", ["run", "approve", "spawn", ENDPOINT]);
  const runs = runsOf(session);
  const start = async (source: string): Promise<string> =>
    (await runs.start({ source, input: { endpoint: ENDPOINT } })).runId;
  return {
    ...endpoint,
    troubles,
    /** How many requests the endpoint has refused for lack of capacity. */
    refusals: () => refusals,
    served,
    plane,
    folder,
    session,
    runs,
    actor,
    start,
    finish: async (source: string) => runs.result(await start(source)),
    openHost: async (settings?: TestHostSettings): Promise<TestHost> => {
      const host = await openTestHost({ url: plane.server, state: plane.state }, settings);
      hosts.push(host);
      return host;
    },
    /** For a final state, also waits for the cleanup. */
    untilState: (runId: string, state: RunState) =>
      until(`the run is ${state}`, async () => {
        const run = await runs.get(runId);
        return (run.state === state && !run.stopping) || JSON.stringify(run);
      }),
    untilPending: (runId: string, name: string) =>
      until(
        `the step ${name} is pending`,
        async () => {
          const { steps } = await runs.steps(runId);
          return steps.some((step) => step.name === name && step.state === "pending") || JSON.stringify(steps);
        },
        60_000,
      ),
    stop: async (): Promise<void> => {
      await Promise.allSettled([served.drain(), ...[...hosts, ...sessions].map((each) => each.close())]);
      await plane.stop();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

/**
 * Returns its text. Text that starts with `busy` fails twice first, with `throw` or `quota` always fails, and with
 * `slow` takes 100 ms. Held text waits for its release.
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
    if (text.startsWith("quota"))
      throw new CotalError(ErrorCode.ResourceExhausted, "over quota", { outcome: Outcome.NotExecuted });
    if (text.startsWith("slow")) await pause(100);
    if (held.has(text)) await Promise.race([held.get(text), once(signal, "abort")]);
    return { text };
  };
  const hold = (text: string): (() => void) => {
    const { promise, resolve } = deferred<void>();
    held.set(text, promise);
    return resolve;
  };
  return { calls, callsWith, hold, handlers: handlersOf(CLUSTER, { echo: answer, write: answer, job: answer }) };
}

/** The source of a step that calls the recording endpoint. */
export const callStep = (command: string, text: string, options = ""): string =>
  `cotal.call("${ENDPOINT}", "${command}", { text: "${text}" }, { name: "${command}", ${options} })`;
