/**
 * `slow-reader`: the memory of a client that handles one post a second while 40,000 arrive. The baseline is the same client
 * without a limit on the size of its buffer. `BENCH_POST_BYTES` changes the size of a post.
 */
import { fork } from "node:child_process";
import { join } from "node:path";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { startUnauditedSpace } from "../../support/spaces/local-space.ts";
import { ask, endChild } from "../support/child.ts";
import { type Report, benchLine } from "../support/line.ts";
import { peakMiB } from "../support/resident.ts";

const POSTS = 40_000;
const POST_BYTES = Number(process.env["BENCH_POST_BYTES"] ?? 16_384);

export async function slowReader(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = cleanup.adopt(await startUnauditedSpace(), ({ stop }) => stop());
  const startReader = async (actor: string, limits: object) => {
    const child = fork(join(import.meta.dirname, "slow-reader-process.ts"), { execArgv: ["--expose-gc"] });
    cleanup.defer(() => endChild(child));
    await ask(child, "read", { name: "read", server: space.url, state: space.state, actor, limits });
    return child;
  };
  const readers = [await startReader("bounded", { liveBytes: 32 * 2 ** 20 }), await startReader("unbounded", {})];
  const sender = await space.sessions.own({ credentials: signedIn({ actor: "sender", state: space.state }) });
  await mapConcurrent(Array.from({ length: POSTS }), 16, () => sender.send("general", "x".repeat(POST_BYTES)));

  const peaks = readers.map((child) => peakMiB(Number(child.pid)));
  const retained = await Promise.all(readers.map((child) => ask(child, "measure", { name: "measure" })));
  for (const [metric, [ours, baseline]] of Object.entries({ peak: peaks, retained })) {
    const about = { metric, unit: "MiB", note: `posts of ${POST_BYTES} bytes; bare: only the count is limited` };
    report(benchLine("slow-reader", about, [Number(ours)], [Number(baseline)]), about);
  }
}
