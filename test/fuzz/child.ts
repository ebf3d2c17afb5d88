/** Usage: child.ts FOLDER RUNS. Prints one line per faulty parser, and leaves the input that shows it in FOLDER. */
import assert from "node:assert/strict";
import { closeSync, ftruncateSync, openSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { TEST_SEED, seeded } from "../support/random/seeded.ts";
import { mutate } from "./mutate.ts";
import type { Target } from "./target.ts";
import { USER_TARGETS } from "./user-targets.ts";
import { WIRE_TARGETS } from "./wire-targets.ts";

/** For one input. CPU time does not depend on how busy the machine is. */
const MAX_CPU_MS = 3000;
const cpuMs = ({ user, system } = process.cpuUsage()): number => (user + system) / 1000;

function isRefusal({ refusal }: Target, thrown: unknown): boolean {
  if (refusal !== undefined) return refusal !== "returned" && thrown instanceof refusal;
  return thrown instanceof CotalError && thrown.code !== ErrorCode.Internal;
}

function toBytes(seed: string | object): Buffer {
  return Buffer.isBuffer(seed) ? seed : Buffer.from(typeof seed === "string" ? seed : JSON.stringify(seed));
}

async function fuzz(target: Target, file: string, runs: number): Promise<void> {
  const [seeds, random, descriptor] = [target.seeds.map(toBytes), seeded(TEST_SEED), openSync(file, "w")];
  // The input is written first, so that it remains if the process is killed.
  const parse = (bytes: Buffer): unknown => {
    ftruncateSync(descriptor, writeSync(descriptor, bytes, 0, bytes.length, 0));
    return target.parse({ bytes, text: bytes.toString(), file });
  };
  for (const seed of seeds) assert(await parse(seed), "a valid input was refused");
  for (let run = 0; run < runs; run += 1) {
    const [input, start] = [toBytes(target.regressions?.[run] ?? mutate(seeds, random)), cpuMs()];
    try {
      await parse(input);
    } catch (thrown) {
      if (!isRefusal(target, thrown)) throw thrown;
    }
    assert(cpuMs() - start < MAX_CPU_MS, "one input took too much CPU time");
    assert.deepEqual(Object.keys(Object.prototype), []);
  }
  closeSync(descriptor);
  rmSync(file);
}

const [folder = ".", runs] = process.argv.slice(2);
for (const [name, target] of Object.entries({ ...WIRE_TARGETS, ...USER_TARGETS })) {
  await fuzz(target, join(folder, name), Number(runs)).catch((thrown: unknown) => {
    console.log(`${name}: ${JSON.stringify(thrown instanceof Error ? thrown.stack : thrown).slice(0, 600)}`);
  });
}
