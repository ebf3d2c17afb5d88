/** Takes the review workflow through the loss of its host, the manager and the broker, using only the CLI. */
import { until } from "../until.ts";

export type Victim = "workflow" | "manager" | "broker";
type Row = { readonly name?: string; readonly state?: string; readonly runId?: string; readonly stopping?: boolean };

/** Each process is killed once the timeline has this many steps: at the first spawn, the turn and the review. */
const KILLS: readonly (readonly [number, Victim])[] = [
  [1, "workflow"],
  [3, "manager"],
  [4, "broker"],
];

/** What `reviewWithKills` returns if every step ran once. */
export const REVIEW_RESULT = {
  run: { state: "completed", output: { approved: true, rounds: 1 } },
  steps: ["spawn", "spawn", "turn", "ask", "checkpoint"].map((type) => ({ type, state: "ok" })),
  agents: [],
};

/** `cotal` returns a command's output and rejects if it fails. The space must restart what `kill` kills. */
export async function reviewWithKills(
  cotal: (...args: string[]) => Promise<string>,
  kill: (victim: Victim) => unknown,
  file: string,
) {
  const rows = async (...args: string[]): Promise<Row[]> =>
    (await cotal(...args, "--json")).split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line) as Row]));
  const runId = (await rows("run", "start", file, "--detach")).at(-1)?.runId ?? "";
  let shown: Row[] = [];
  const untilShown = (what: string, holds: () => boolean): Promise<void> =>
    until(
      what,
      async () => {
        shown = await rows("run", "show", runId).catch(() => []);
        if (shown.at(-1)?.state === "failed") throw new Error(JSON.stringify(shown));
        return holds() || JSON.stringify(shown);
      },
      180_000,
    );
  for (const [steps, victim] of KILLS) {
    await untilShown(`step ${steps} has begun`, () => shown.length > steps);
    await kill(victim);
  }
  await untilShown("the run asks for approval", () => shown.some(({ name }) => name === "approve"));
  await cotal("run", "answer", runId);
  await untilShown("the run has ended", () => shown.at(-1)?.state === "completed" && shown.at(-1)?.stopping === false);
  return { run: shown.at(-1), steps: shown.slice(0, -1), agents: await rows("ps") };
}
