/**
 * The first process of a machine. It starts the space, and then either works until the power is cut, or checks what
 * earlier boots were told. It reads a `Boot` from standard input, and prints a `Fact` as soon as Cotal has confirmed it.
 */
import { writeSync } from "node:fs";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { retry } from "../../../shared/core/async/retry.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { agentsOf } from "../../../exports/source/agents.ts";
import { type Session, connect } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { type Place, cotal, serversOf, startSpace } from "./start-space.ts";

export type Fact = { readonly kind: string; readonly id: string; readonly text?: string };
export type Boot = Place & { readonly number: number } & (
    | { readonly task: "set-up" | "work" }
    | { readonly task: "check"; readonly facts: readonly Fact[] }
  );

/** If the run were executed again, it would ask again or have another output. */
const WORKFLOW = `const answer = await checkpoint("confirm", "Refund?");
  cotal.output(answer.value + " " + cotal.input);`;
/** A message that was being delivered at the cut is offered again after a minute. */
const END_MS = 150_000;

const boot = (await json(process.stdin)) as Boot;
const print = (fact: Fact): void => void writeSync(1, `${JSON.stringify(fact)}\n`);
const command = (...args: string[]) => cotal(boot, ...args, "--server", serversOf(boot)[0]);
const signIn = (actor: string): Promise<Session> =>
  connect({ servers: serversOf(boot), credentials: signedIn({ actor, state: boot.state, space: "main" }) });
const isTemporary = ({ code }): boolean => ["unavailable", "deadline-exceeded"].includes(code);
const untilServed = <T>(call: () => Promise<T>): Promise<T> =>
  retry({ retryIf: isTemporary, delay: 200, timeoutMs: END_MS }, call);

await startSpace(boot);
const session = await retry({ retryIf: () => true, delay: 200, timeoutMs: END_MS }, () => signIn("cli"));
const runs = runsOf(session);
const approve = (runId: string) => runs.answer(runId, { step: "confirm", value: "approved" });
const waitsForApproval = async (runId: string): Promise<boolean> =>
  (await runs.steps(runId)).steps.some(({ name, state }) => name === "confirm" && state === "pending");

if (boot.task === "set-up") await setUp();
else if (boot.task === "check") await check(boot.facts);
else await Promise.all([askAgent, runWorkflow, revokeActor, sendMessage].map(repeat));
print({ kind: "finished", id: boot.task });

async function setUp(): Promise<void> {
  await (await untilServed(() => signIn("reader"))).close();
  await untilServed(() => agentsOf(session).spawn({ persona: "desk" }));
}

/** A failure confirms nothing, so it is not a loss. */
async function repeat(work: (name: string) => Promise<void>): Promise<never> {
  for (let round = 0; ; round += 1) {
    await work(`b${boot.number}n${round}`).catch((error) => console.error(work.name, error.message));
    await sleep(100);
  }
}

async function askAgent(name: string): Promise<void> {
  const request = await session.request({ role: "desk" }, `Ticket ${name}`, { thread: name });
  print({ kind: "accepted", id: request.id });
  const { state, text } = await request.result();
  print({ kind: state, id: request.id, text });
}

async function runWorkflow(name: string): Promise<void> {
  const { runId } = await runs.start({ source: WORKFLOW, input: name });
  print({ kind: "started", id: runId, text: name });
  while (!(await waitsForApproval(runId))) await sleep(50);
  await approve(runId);
  print({ kind: "approved", id: runId });
  await runs.result(runId);
  print({ kind: "completed", id: runId });
}

async function revokeActor(name: string): Promise<void> {
  await (await signIn(name)).close();
  await command("actor", "revoke", name);
  print({ kind: "revoked", id: name });
}

async function sendMessage(name: string): Promise<void> {
  await session.dm(`${session.me.principal.owner}.reader`, name);
  print({ kind: "sent", id: name });
}

async function check(facts: readonly Fact[]): Promise<void> {
  const find = (kind: string, id: string) => facts.find((fact) => fact.kind === kind && fact.id === id);
  const received = new Set<string>();
  (await untilServed(() => signIn("reader"))).onItem(({ text }) => void received.add(text));
  const deadline = AbortSignal.timeout(END_MS);
  const checks: Record<string, (fact: Fact) => Promise<string | false>> = {
    accepted: async ({ id }) => {
      const { state, text } = await session.requests.get(id).result({ signal: deadline });
      return (state !== "answered" || text !== (find("answered", id)?.text ?? text)) && `is ${state}: ${text}`;
    },
    started: async ({ id, text }) => {
      for (;;) {
        const run = await runs.get(id);
        if (run.state === "completed")
          return run.output !== `approved ${text}` && `has output ${JSON.stringify(run.output)}`;
        if (deadline.aborted || find("completed", id)) return `is ${run.state}`;
        if (!find("approved", id) && (await waitsForApproval(id))) await approve(id).catch(() => undefined);
        await sleep(500);
      }
    },
    revoked: async ({ id }) => {
      const refusal = await signIn(id).catch((error) => error);
      if (isTemporary(refusal)) throw refusal;
      return refusal.code !== "permission-denied" && `can sign in: ${refusal.message}`;
    },
    sent: async ({ id }) => {
      // Messages arrive in order, so none can follow the last.
      while (!received.has(id) && !received.has("last") && !deadline.aborted) await sleep(100);
      return !received.has(id) && "has not arrived";
    },
  };
  await untilServed(() => session.dm(`${session.me.principal.owner}.reader`, "last"));
  for (const fact of facts.filter(({ kind }) => kind in checks)) {
    const fault = await untilServed(() => checks[fact.kind](fact)).catch((error) => error.message);
    if (fault !== false) print({ kind: "lost", id: `${fact.kind} ${fact.id}`, text: fault });
  }
  // New work of every kind must succeed too.
  for (const work of [askAgent, runWorkflow, revokeActor])
    await untilServed(() => work(`last${work.name}`.toLowerCase()));
  const { stdout } = await command("doctor", "--json").catch((error) => error);
  for (const { level, check: id, message } of stdout.split("\n").map((line) => JSON.parse(line)))
    if (level === "error") print({ kind: "needs-repair", id, text: message });
}
