/** Starts the application in a temporary space of its own, for the demo and for tests. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { type Session, connect } from "cotal";
import { hostEndpoint } from "cotal/endpoint";
import { runsOf } from "cotal/runs";
import { signedIn } from "cotal/signed-in";
import { ORDERS } from "./orders.mts";

/** Decides whether to approve a refund. */
export type Approver = (question: string) => Promise<boolean> | boolean;

export type App = {
  readonly session: Session;
  /** Returns the reply to the customer. Throws if the ticket's workflow fails. */
  readonly handle: (ticket: string, approve: Approver) => Promise<string>;
  readonly stop: () => Promise<void>;
};

const HERE = import.meta.dirname;
const WORKFLOW = readFileSync(join(HERE, "ticket.js"), "utf8");

const run = (program: string, ...args: string[]) =>
  promisify(execFile)(program, args, { cwd: HERE, env: { ...process.env, COTAL_MANAGER_WORKSPACE: HERE } });

/** `personas` is a directory with `classifier.md` and `writer.md`. */
export async function startApp(personas = join(HERE, "personas")): Promise<App> {
  await installPythonLibrary();
  const [state, port] = [mkdtempSync(join(tmpdir(), "triage-")), await freePort()];
  const cotal = (...args: string[]) => run("npx", "--no", "--", "cotal", ...args, "--state", state);
  const loginOf = (actor: string) => ({ servers: [`127.0.0.1:${port}`], credentials: signedIn({ actor, state }) });
  const connections: { drain: () => Promise<void> }[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(connections.map((connection) => connection.drain()));
    await cotal("down");
    rmSync(state, { recursive: true });
  };

  await cotal("up", "--detach", "--port", String(port), "--personas", personas);
  try {
    await cotal("endpoint", "assign", ORDERS.endpoint, "--owner", "me");
    await cotal("actor", "grant", "orders", "--capability", "serve");
    await cotal("actor", "grant", "support", "--capability", `run,approve,${ORDERS.endpoint}`);
    connections.push(await hostEndpoint(loginOf("orders"), ORDERS));
    await Promise.all([cotal("spawn", "classifier"), cotal("spawn", "writer")]);
    const session = await connect(loginOf("support"));
    connections.push(session);
    return { session, stop, handle: (ticket, approve) => handleTicket(session, ticket, approve) };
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

async function installPythonLibrary(): Promise<void> {
  const python = join(HERE, ".venv/bin/python");
  await run(python, "-c", "import acp").catch(async () => {
    await run("python3", "-m", "venv", ".venv");
    await run(python, "-m", "pip", "install", "--quiet", "--requirement", "requirements.txt");
  });
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}
