/** Boots a machine again and again, cuts its power while it works, and finally checks everything that was confirmed. */
import { spawn, spawnSync } from "node:child_process";
import { on, once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { timingsEnv } from "../../../shared/core/async/timings.ts";
import { bundledChild } from "../../support/programs/bundled-child.ts";
import { BUILD_DIRECTORY } from "../../support/programs/programs.ts";
import type { SeededRandom } from "../../support/random/seeded.ts";
import { createFixture } from "../../support/spaces/fixture.ts";
import { personaText } from "../../support/spaces/managed-space.ts";
import { type Disk, createDisk } from "./disk.ts";
import type { Boot, Fact } from "./machine.ts";

export type Trial = {
  readonly brokers: 1 | 3;
  readonly cuts: number;
  readonly random: SeededRandom;
  /** Settings for every boot after the set-up. */
  readonly env?: Readonly<Record<string, string>>;
};

/** The power is cut soon after one of these has been confirmed, or else while the space starts. */
const MOMENTS = ["accepted", "answered", "started", "approved", "completed", "revoked"];
/** Every other kind of fact is a fault. */
const EXPECTED = [...MOMENTS, "sent", "finished"];
const BOOT_LIMIT_MS = 400_000;

export async function cutPower({ brokers, cuts, random, env }: Trial) {
  await using cleanup = new AsyncDisposableStack();
  const fixture = createFixture();
  cleanup.defer(fixture.stop);
  const disk = await createDisk(fixture);
  const scratch = fixture.root;
  mkdirSync(join(scratch, "personas"));
  const persona = personaText("agent: scripted", "role: desk", "conversations: per-thread");
  writeFileSync(join(scratch, "personas", "desk.md"), persona);

  const facts: Fact[] = [];
  let number = 0;
  const run = async (task: object, untilCut: (machine: Machine) => Promise<unknown>): Promise<void> => {
    number += 1;
    const boot = { state: join(disk.path, "state"), scratch, brokers, number, ...task };
    const machine = await start(disk, boot, number === 1 ? {} : env);
    try {
      await untilCut(machine);
    } finally {
      await machine.kill();
    }
    facts.push(...machine.facts);
    await disk.dropUnsynced();
  };

  await run({ task: "set-up" }, ({ untilPrinted }) => untilPrinted("finished"));
  for (let cut = 0; cut < cuts; cut += 1) {
    const [isStarting, moment, delayMs] = [
      random.chance(0.1),
      random.pick(MOMENTS),
      random.int(0, 2) * random.int(0, 150),
    ];
    await run({ task: "work" }, async ({ untilPrinted }) => {
      if (isStarting) return sleep(delayMs * 10);
      await untilPrinted(moment);
      await sleep(delayMs);
    });
  }
  const confirmed = Object.fromEntries(
    EXPECTED.map((kind) => [kind, facts.filter((fact) => fact.kind === kind).length]),
  );
  await run({ task: "check", facts }, ({ untilPrinted }) => untilPrinted("finished"));
  const faults = facts.filter(({ kind }) => !EXPECTED.includes(kind));
  console.log(`${cuts} cuts with ${brokers} brokers, seed ${random.seed}:`, JSON.stringify({ confirmed, faults }));
  return { confirmed, faults };
}

type Machine = Awaited<ReturnType<typeof start>>;

/** The machine has its own process ids, so all its processes die with its first one. Its network is only loopback. */
async function start(disk: Disk, boot: Boot, env: Trial["env"]) {
  const program = await bundledChild(join(import.meta.dirname, "machine.ts"));
  const namespaces = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"];
  const script = 'ip link set lo up && cd "$HOME" && exec "$@"';
  const child = spawn(
    ...disk.inside("setpriv", "--pdeathsig=KILL", ...namespaces, "sh", "-c", script, "sh", process.execPath, program),
    {
      env: {
        PATH: process.env["PATH"],
        HOME: boot.scratch,
        NATS_SERVER_BIN: process.env["NATS_SERVER_BIN"],
        NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"],
        [BUILD_DIRECTORY]: process.env[BUILD_DIRECTORY],
        COTAL_NOTIFY_DESKTOP: "off",
        ...timingsEnv(process.env),
        ...env,
      },
    },
  );
  const closed = once(child, "close");
  const facts: Fact[] = [];
  let errors = "";
  child.stderr.on("data", (chunk) => (errors += chunk));
  const lines = createInterface(child.stdout).on("line", (line) => facts.push(JSON.parse(line)));
  child.stdin.on("error", () => undefined).end(JSON.stringify(boot));
  const untilPrinted = async (kind: string): Promise<void> => {
    const options = { close: ["close"], signal: AbortSignal.timeout(BOOT_LIMIT_MS) };
    try {
      for await (const [line] of on(lines, "line", options)) if (JSON.parse(line).kind === kind) return;
    } catch {
      errors += "timed out";
    }
    throw new Error(`boot ${boot.number} did not print ${kind}: ${errors.slice(-3000)}`);
  };
  return {
    facts,
    untilPrinted,
    kill: async () => {
      // `unshare` exits once the kernel has ended all the machine's processes.
      const first = Number(spawnSync("pgrep", ["--parent", String(child.pid)], { encoding: "utf8" }).stdout);
      if (first > 0) process.kill(first, "SIGKILL");
      else child.kill("SIGKILL");
      await closed;
    },
  };
}
