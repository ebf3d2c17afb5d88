/** Runs the application without containers, in a temporary space of its own, for the demo and for tests. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { type Session, connect } from "cotal";
import { runsOf } from "cotal/runs";
import { fromSecret } from "cotal/signed-in";

/** Decides whether to approve a refund. */
export type Approver = (question: string) => Promise<boolean> | boolean;

export type App = {
  /** The session of the actor `staff`. */
  readonly session: Session;
  /** Returns the reply to the customer. Throws if the ticket's workflow fails. */
  readonly handle: (ticket: string, approve: Approver) => Promise<string>;
  readonly stop: () => Promise<void>;
};

const HERE = import.meta.dirname;
const WORKFLOW = readFileSync(join(HERE, "ticket.js"), "utf8");
const run = promisify(execFile);

/** Does what compose.yaml does. `cotal.yaml` has the agents, the actors and their permissions. */
export async function startApp(): Promise<App> {
  if (!existsSync(join(HERE, "policy/node_modules"))) await run("npm", ["install"], { cwd: join(HERE, "policy") });
  const folder = mkdtempSync(join(tmpdir(), "triage-"));
  const env = {
    ...process.env,
    COTAL_STATE: join(folder, "state"),
    POLICY_URL: `http://127.0.0.1:${await freePort()}`,
  };
  const cotal = async (...args: string[]): Promise<string> =>
    (await run("npx", ["--no", "--", "cotal", ...args], { cwd: HERE, env })).stdout.trim();
  const programs: ChildProcess[] = [];
  const start = (file: string, variables = {}): ChildProcess => {
    const child = spawn(process.execPath, [file], { cwd: HERE, env: { ...env, ...variables }, stdio: "inherit" });
    programs.push(child);
    return child;
  };
  let session: Session | undefined;
  const stop = async (): Promise<void> => {
    await session?.drain();
    const running = programs.filter((child) => child.kill());
    await Promise.all(running.map((child) => once(child, "exit")));
    await cotal("down");
    rmSync(folder, { recursive: true });
  };

  await cotal("up", "--detach", "--port", String(await freePort()));
  try {
    await cotal("team", "up", "--actors-only");
    start("policy/server.mjs");
    const secret = await cotal("team", "secret", "orders", "--path");
    const orders = start("orders/main.mts", { COTAL_SECRET_FILE: secret, TMPDIR: folder });
    while (!existsSync(join(folder, "ready"))) {
      if (orders.exitCode !== null) throw new Error("the order service has exited");
      await sleep(100);
    }
    if (process.env["MODEL_URL"]) await cotal("team", "up", "--file", "model.yaml");
    await cotal("team", "up");
    const staff = (session = await connect(fromSecret(await cotal("team", "secret", "staff", "--path"))));
    return { session: staff, stop, handle: (ticket, approve) => handleTicket(staff, ticket, approve) };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function handleTicket(session: Session, ticket: string, approve: Approver): Promise<string> {
  const runs = runsOf(session);
  const { runId } = await runs.start({ source: WORKFLOW, input: ticket });
  for await (const event of runs.follow(runId)) {
    if (event.kind !== "step" || event.step.kind !== "checkpoint" || event.step.state !== "pending") continue;
    const { steps } = await runs.steps(runId, { state: "pending" });
    const { prompt } = (steps[0]?.input ?? {}) as { prompt?: string };
    if (prompt === undefined) continue;
    await runs.answer(runId, { step: event.step.key, value: { approved: await approve(prompt) } });
  }
  const { state, output, error } = await runs.result(runId);
  if (state !== "completed") throw new Error(error?.message ?? `the run is ${state}`);
  return String(output);
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}
