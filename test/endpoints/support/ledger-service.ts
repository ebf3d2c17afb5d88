/** A service in a local space that records what it executes. Revision 2 adds two commands and an argument. */
import { setTimeout as sleep } from "node:timers/promises";
import { onTestFinished } from "vitest";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { defineAction, defineCluster, hostEndpoint, z } from "../../../shared/sdk/endpoint/index.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { until } from "../../support/until.ts";
import type { WorkflowSpace } from "../../support/workflows/workflow-space.ts";

const Text = z.strictObject({ text: z.string() });
const io = { input: Text, output: Text };
const write = { class: "ephemeral", effect: "write", ...io } as const;
const FIRST = [
  { name: "put", ...write },
  { name: "get", ...write, effect: "read" },
  defineAction({ name: "job", ...io }),
];
const COMMANDS = {
  1: [...FIRST, { name: "tag", ...write }],
  2: [
    ...FIRST,
    { name: "tag", ...write, input: Text.extend({ colour: z.string().default("grey") }) },
    { name: "added", ...write },
    defineAction({ name: "added-job", ...io }),
  ],
};

/** A request can be withdrawn only if no instance started or stopped within half a second before it. */
export const pastClockMargin = (): Promise<void> => sleep(1500);

let count = 0;

/** Each has an endpoint of its own. Its instances and callers stop with the test. */
export async function createLedgerService(space: WorkflowSpace) {
  const name = `ledger${(count += 1)}`;
  const endpoint = `com.example.${name}`;
  await space.json("endpoint", "assign", endpoint, "--owner", space.session.me.principal.owner);
  const login = (actor: string, url: string) => ({
    servers: [url],
    credentials: signedIn({ actor, state: space.state }),
  });
  const executed: string[] = [];
  const held = new Map<string, Promise<void>>();
  const handle = async ({ text }: { text: string }) => {
    executed.push(text);
    await held.get(text);
    return { text };
  };
  return {
    endpoint,
    executed,
    untilExecuted: (text: string) => until(`${text} has arrived`, () => executed.includes(text)),
    /** Returns the function that lets the handler finish. */
    hold: (text: string): (() => void) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      held.set(text, promise);
      onTestFinished(() => resolve());
      return resolve;
    },
    start: async ({ revision = 1, url = space.url, serve = hostEndpoint, ...options } = {}) => {
      const commands = COMMANDS[revision];
      const host = await serve(login("steps", url), {
        endpoint,
        clusters: [defineCluster({ urn: `${endpoint}.v1`, revision, commands })],
        handlers: Object.fromEntries(commands.map((command) => [command.name, handle])),
        onTrouble: () => undefined,
        ...options,
      });
      onTestFinished(host.drain);
      return host;
    },
    caller: async ({ actor = name, url = space.url } = {}) => {
      await space.json("actor", "grant", actor, "--capability", "run", "--capability", endpoint);
      const session = await connect({ ...login(actor, url), presence: false });
      onTestFinished(session.close);
      return session;
    },
    /** A workflow that outputs the reply of one call. */
    program: (command: string, args: object): string =>
      `cotal.output(await cotal.call("${endpoint}", "${command}", ${JSON.stringify(args)}, { name: "step" }));`,
  };
}
