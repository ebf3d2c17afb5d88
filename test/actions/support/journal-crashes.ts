/** Crashes the canonicalizer and goal writer around each of their writes, and checks the stored facts after recovery. */
import { expect } from "vitest";
import { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { directPage, leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import type { WriteCrashPoint } from "../../../shared/core/broker/storage/write.ts";
import type { CotalError } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import {
  bindSubject,
  decisionSubject,
  effectSubject,
  factSubject,
  resultSubject,
} from "../../../shared/actions/contract/subjects.ts";
import { obligationKey } from "../../../shared/identity/rows/obligations.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { aborted, jobsEndpoint, rawSubmission, refOf } from "../../support/endpoints/jobs-endpoint.ts";
import { expectSettled, runJournal } from "../../support/endpoints/journal.ts";
import type { TestSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";

/** Starts a journal that crashes at the given write. `crashed` resolves once it has gone. */
export type StartCrashing = (crashAt: WriteCrashPoint) => Promise<{ readonly crashed: Promise<unknown> }>;

const WRITES = {
  // Obligation, binding, decision, obligation and status; then `cancelling` if asked; then result, status, obligation.
  succeeded: [1, 2, 3, 4, 5, 6, 7, 8],
  cancelled: [6, 7, 8, 9],
  // The effect fact, which follows the decision on a command that is not an action.
  effect: [2],
  quarantined: [1],
};

/** Stops the space's provisioner. */
export async function expectRecoveryFromEveryCrash(space: TestSpace, startCrashing: StartCrashing): Promise<void> {
  const { endpoint, host, caller, close } = await jobsEndpoint(space, "crashes");
  const runs: string[] = [];
  await host(async (args, { goalId, signal }) => {
    runs.push(goalId);
    return args.text === "cancelled" ? aborted(signal) : args;
  });
  const [erin, store] = [await caller("erin"), await space.store()];
  const target = { mode: "owner", ...erin.me.principal, lifecycleUid: erin.me.uid } as const;
  const { epf, bucket } = spaceNames("main");

  const expectOneFact = async (filter: string): Promise<void> =>
    expect((await directPage(store, epf, { filter, batch: 9 })).messages).toHaveLength(1);

  const runEffect = async (id: string): Promise<void> => {
    await (await erin.submit(endpoint, "log", { text: "" }, { id, deadlineMs: 60_000 })).result();
    await expectSettled(store, endpoint);
    await expectOneFact(effectSubject("main", refOf(erin.minted, endpoint, id)));
    expect(runs).toContain(id);
  };

  const runMalformed = async (id: string): Promise<void> => {
    const { subject } = rawSubmission(refOf(erin.minted, endpoint, id));
    const { seq } = (await store.request(subject, "{", { timeout: 20_000 })).json<{ seq: number }>();
    const fact = factSubject("main", endpoint, { family: "quar", sourceSeq: seq });
    await until("it is quarantined", async () => (await leaderLast(store, epf, fact)) !== undefined);
    await expectSettled(store, endpoint);
    await expectOneFact(fact);
  };

  const run = async (id: string, state: string): Promise<void> => {
    if (state === "effect") return runEffect(id);
    if (state === "quarantined") return runMalformed(id);
    const goal = await erin.submit(endpoint, "inspect", { text: state }, { id, target, deadlineMs: 60_000 });
    await until("it has started", () => runs.includes(id));
    // A caller repeats a cancellation that was not answered.
    const cancel = () =>
      goal.cancel({ mode: "terminate" }).then(Boolean, (error: CotalError) => error.code === "failed-precondition");
    if (state === "cancelled") await until("it is cancelled", async () => (await waitAtMost(cancel(), 2000)) === true);
    expect(await goal.outcome()).toMatchObject({ id, state });
    const ref = refOf(erin.minted, endpoint, id);
    const row = async (key: string) => (await new Bucket(store, bucket.records).get(key))?.value;
    const obligation = obligationKey.of({ ...ref, target: target.lifecycleUid });
    await expect.poll(() => row(obligation)).toMatchObject({ state: "terminal" });
    expect(await row(recordKey("goal", ref, "status"))).toMatchObject({ state });
    for (const subjectOf of [bindSubject, decisionSubject, resultSubject]) {
      await expectOneFact(subjectOf("main", ref));
    }
    await expectSettled(store, endpoint);
  };

  try {
    await run("first", "succeeded");
    await space.provisioner.kill("SIGTERM");
    for (const [state, writes] of Object.entries(WRITES)) {
      for (const point of writes.flatMap((at) => (["before", "after"] as const).map((when) => ({ at, when })))) {
        const { crashed } = await startCrashing(point);
        const [stop] = await Promise.all([
          crashed.then(() => runJournal(space)),
          run(`${state}-${point.when}-${point.at}`, state),
        ]);
        await stop();
      }
    }
    expect(runs).toEqual([...new Set(runs)]);
  } finally {
    await close();
  }
}
