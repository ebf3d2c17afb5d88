/** A space that `cotal up` runs, as a user has it. To control each process instead, see space.ts. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { DaemonName } from "../../../shared/identity/keys/daemons.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import {
  type CliResult,
  type Item,
  type Running,
  cli,
  runCommand,
  startCli,
  stopAllProcesses,
} from "../programs/cli.ts";
import { clientsOf } from "./clients.ts";
import { type Fixture, createFixture, extend } from "./fixture.ts";
import { mirrorLauncher } from "./mirror-launcher.ts";
import { TWO_OF_EACH } from "../harness/two-of-each.ts";
import { freePort } from "../broker/nats-server.ts";

export type LocalSpace = ReturnType<typeof localSpaceOf>;

/** Runs `cotal up` with these arguments. Optional daemons start only with `withDaemons`. */
export async function startLocalSpace(...args: string[]): Promise<LocalSpace> {
  return extend(await startUnauditedSpace(...args), async ({ audit }) => {
    await audit();
    return {};
  });
}

/** The same without the credential audit, for a test that erases the ledger and with it the rows that the audit needs. */
export async function startUnauditedSpace(...args: string[]): Promise<LocalSpace> {
  return extend(await createLocalSpace(), async ({ up }) => {
    await up(args);
    return {};
  });
}

/** A new state directory and a free port, with nothing running yet. */
export const createLocalSpace = async (): Promise<LocalSpace> => localSpaceOf(createFixture(), await freePort());

/** The same for a given state directory, which `stop` removes. */
export const localSpaceAt = (state: string, port: number): LocalSpace => localSpaceOf(createFixture(state), port);

function localSpaceOf(fixture: Fixture, port: number) {
  const { state } = fixture;
  const run = (...args: string[]): Promise<CliResult> => runCommand([...args, "--state", state]);
  const untilMirrored = TWO_OF_EACH ? mirrorLauncher(fixture) : undefined;
  fixture.defer(stopAllProcesses);
  fixture.defer(() => run("down"));
  const isOpen = (): boolean => !existsSync(trustPaths(state).operatorKey);
  return {
    ...fixture,
    ...clientsOf(fixture, { servers: [`nats://127.0.0.1:${port}`], spaces: ["main"], isOpen }),
    port,
    /** Starts the broker and daemons in the background. */
    up: async (args: readonly string[] = [], env: Readonly<Record<string, string>> = {}): Promise<void> => {
      const place = ["--state", state, "--port", String(port)];
      const { code, out, err } = await cli(["up", "--detach", "--json", ...place, ...args], { env });
      if (code !== 0) throw new Error(`up ended with ${code}: ${out} ${err}`);
      await untilMirrored?.();
    },
    /** Runs a command on this state directory. */
    run,
    /** Runs a command with `--json`. Throws on a non-zero exit. */
    json: async (...args: string[]): Promise<Item[]> => {
      const { code, out, err, items } = await run(...args, "--json");
      if (code !== 0) throw new Error(`${args.join(" ")} ended with ${code}: ${out} ${err}`);
      return items();
    },
    /** Starts a command without waiting for it. */
    start: (...args: string[]): Running => startCli([...args, "--state", state]),
    pid: (child: "launcher" | "broker" | DaemonName): number => recordedPid(state, child),
  };
}

type Recorded = { readonly launcher: { pid: number }; readonly children: { name: string; process: { pid: number } }[] };

/** The pid that the launcher's record names now; 0 if it names none. */
export function recordedPid(state: string, name: string): number {
  const path = join(state, "run", "plane.json");
  if (!existsSync(path)) return 0;
  const record = JSON.parse(readFileSync(path, "utf8")) as Recorded;
  if (name === "launcher") return record.launcher.pid;
  return record.children.find((child) => child.name === name)?.process.pid ?? 0;
}
