/**
 * `npm run bench -- NAME [--json] [--full]` prints one line per metric as results arrive, and each round on standard
 * error. Without `--full`, it is stopped after ten minutes.
 *
 * With `--json` each line is a `BenchLine`. Otherwise the output is a
 * table with targets and baseline descriptions. Exits with 2 on a usage error.
 */
import { join } from "node:path";
import { isFull } from "./support/rounds.ts";
import { supervise } from "./support/supervise.ts";

const LIMIT_MS = 590_000;

const args = [join(import.meta.dirname, "run.ts"), ...process.argv.slice(2)];
process.exitCode = await supervise(args, isFull ? undefined : LIMIT_MS);
