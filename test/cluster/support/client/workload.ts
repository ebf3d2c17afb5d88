/** The work that a client requests, other than sign-ins and revocations. */
import { agentsOf } from "../../../../exports/source/agents.ts";
import { approvalsOf } from "../../../../shared/checkpoints/client/approvals.ts";
import { z } from "../../../../shared/sdk/endpoint/index.ts";
import { CotalError, ErrorCode, type InboxItem, Outcome, type Sent } from "../../../../shared/sdk/index.ts";
import { ServingClient } from "../../../../shared/serving/index.ts";
import { runsOf } from "../../../../shared/workflows/client/runs.ts";
import { dataDirectory } from "../deployment.ts";
import { GATEWAYS, machinesExcept } from "../topology.ts";
import type { Application } from "./application.ts";
import { CHANNEL, ENDPOINT, ROLE, actorOn, machine, root } from "./context.ts";
import { readServingSettings } from "./set-up.ts";
import type { Work } from "./work.ts";

/** Long enough that most faults interrupt a handler. */
const HANDLER_MS = 1000;
const SLOW_CALL_MS = 20_000;
const READ_BACK_MS = 60_000;

export function workloadOf(application: Application): Work[] {
  return [
    ...messages(application),
    goals(application, "action"),
    goals(application, "pool"),
    approvals(application),
    timers(application),
    { kind: "run", ...runs(application, 0) },
    { kind: "slow-run", ...runs(application, SLOW_CALL_MS) },
    servingCommands(),
    managerQueries(application),
  ];
}

function messages({ session }: Application): Work[] {
  const sending = (send: (text: string) => Promise<Sent>): Pick<Work, "perform"> => ({
    perform: async (id, acknowledge) => {
      const sent = await send(id);
      acknowledge(id);
      return sent.id;
    },
  });
  let posts: Promise<InboxItem[]> | undefined;
  const readBack = async (id: string): Promise<string[]> => {
    posts ??= session.history(CHANNEL);
    return (await posts).filter(({ text }) => text === id).map((post) => post.id);
  };
  const others = machinesExcept(machine);
  const directMessages = others.map((other): Work => {
    const address = `${session.me.principal.owner}.${actorOn(other)}`;
    return { kind: "dm", recipients: [other], ...sending((text) => session.dm(address, text)) };
  });
  return [
    { kind: "post", recipients: others, readBack, ...sending((text) => session.send(CHANNEL, text)) },
    { kind: "role", ...sending((text) => session.ask(ROLE, text)) },
    ...directMessages,
  ];
}

function goals({ session }: Application, kind: "action" | "pool"): Work {
  return {
    kind,
    perform: async (id, acknowledge) => {
      const goal = await session.submit(ENDPOINT, kind, { id, ms: HANDLER_MS }, { id });
      acknowledge(id);
      return String(await goal.result());
    },
    readBack: async (id) => {
      const goal = session.goals.open(ENDPOINT, id);
      return [String(await goal.result({ signal: AbortSignal.timeout(READ_BACK_MS) }))];
    },
  };
}

function approvals({ session, host: { checkpoints } }: Application): Work {
  const approval = { prompt: "Continue?", owner: session.me.principal.owner };
  return {
    kind: "approval",
    perform: async (token, acknowledge) => {
      await checkpoints.create({ token, approval, deadline: Date.now() + 3_600_000 });
      acknowledge(token);
      await approvalsOf(session).approve({ endpoint: ENDPOINT, token });
      const { state } = await checkpoints.wait(token);
      if (state !== "resumed") throw new Error(`the approved checkpoint is ${state}`);
      return state;
    },
    readBack: async (token) => {
      const checkpoint = await checkpoints.get(token);
      return checkpoint === undefined ? [] : [checkpoint.state];
    },
  };
}

function timers({ host: { checkpoints } }: Application): Work {
  return {
    kind: "timer",
    perform: async (token, acknowledge) => {
      await checkpoints.create({ token, deadline: Date.now() + HANDLER_MS });
      acknowledge(token);
      return (await checkpoints.wait(token)).state;
    },
    readBack: async (token) => [(await checkpoints.wait(token, AbortSignal.timeout(READ_BACK_MS))).state],
  };
}

const FailedCall = z.object({ message: z.string(), outcome: z.enum(Outcome) });

/** Runs that make one write call, which takes `ms`. */
function runs({ session }: Application, ms: number): Pick<Work, "perform" | "readBack"> {
  const client = runsOf(session);
  const source = `
    try {
      cotal.output(await cotal.call("${ENDPOINT}", "write", cotal.input, { name: "write", deadline: "${ms / 1000 + 15}s" }));
    } catch (error) {
      cotal.output({ message: error.message, outcome: error.detail?.outcome ?? "unknown" });
    }`;
  const outputOf = async (runId: string, options = {}): Promise<unknown> => {
    const { state, error, output } = await client.result(runId, options);
    if (state !== "completed") throw new Error(`the run ${runId} is ${state}: ${error?.message}`);
    return output;
  };
  return {
    perform: async (id, acknowledge) => {
      const { runId } = await client.start({ source, input: { id, ms }, key: id });
      acknowledge(runId);
      const output = await outputOf(runId);
      if (typeof output === "string") return JSON.stringify(output);
      const { message, outcome } = FailedCall.parse(output);
      throw new CotalError(ErrorCode.Unavailable, message, { outcome });
    },
    readBack: async (runId) => [JSON.stringify(await outputOf(runId, { signal: AbortSignal.timeout(READ_BACK_MS) }))],
  };
}

function servingCommands(): Work {
  const { profile, key } = readServingSettings(machine);
  const client = new ServingClient({ profile, key, urls: GATEWAYS, journal: dataDirectory(root, machine, "client") });
  const resultOf = async (operation: number): Promise<string> => String(await client.result(operation));
  // Starts above the numbers of an earlier process.
  let lastOperation = Date.now();
  return {
    kind: "serving",
    perform: async (id, acknowledge) => {
      lastOperation += 1;
      const operation = lastOperation;
      let receipt = await client.send(operation, id, { waitMs: 1000 });
      // A stored request can still be rejected, for example if too many are pending.
      while (receipt.status === undefined) receipt = await client.send(operation, id);
      acknowledge(String(operation));
      while (receipt.status === undefined || receipt.status.phase === "pending")
        receipt = await client.send(operation, id);
      return resultOf(operation);
    },
    readBack: async (operation) => [await resultOf(Number(operation))],
  };
}

function managerQueries({ session }: Application): Work {
  return {
    kind: "managers",
    perform: async () => {
      await agentsOf(session).managers();
    },
  };
}
