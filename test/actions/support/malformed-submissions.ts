/** Sends malformed submissions among valid ones, and checks that each is quarantined with its reason. */
import { expect } from "vitest";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { readFact } from "../../../shared/actions/server/facts.ts";
import { digestOf } from "../../../shared/core/contract/canonical.ts";
import { QuarantineFact } from "../../../shared/actions/contract/facts.ts";
import { factSubject } from "../../../shared/actions/contract/subjects.ts";
import { echo, jobsEndpoint, rawSubmission, refOf } from "../../support/endpoints/jobs-endpoint.ts";
import { expectSettled } from "../../support/endpoints/journal.ts";
import type { TestSpace } from "../../support/spaces/space.ts";

const MALFORMED = Object.entries({
  "not UTF-8 JSON": "not json",
  "not an object": "[]",
  "id is not": '{"id":"a.b"}',
  "duplicate name": '{"id":"a","id":"b"}',
  "lone surrogate": '{"id":"a","args":"\\ud800"}',
  "number beyond": '{"id":"a","args":1e999}',
  "levels of nesting": "[".repeat(10_000),
  "items, over": `[${"0,".repeat(50_000)}0]`,
  "bytes, over": `"${"x".repeat(250_000)}"`,
}).map(([reason, text]) => ({ reason, bytes: Buffer.from(text), digest: digestOf(text) }));

export async function expectQuarantined(space: TestSpace, count: number): Promise<void> {
  const { endpoint, host, caller, close } = await jobsEndpoint(space, "malformed");
  try {
    await host(echo);
    const sender = await caller("sender");
    const [nc, store] = [await space.connect(sender.minted), await space.store()];
    const { subject } = rawSubmission(refOf(sender.minted, endpoint, "unused"));
    const cases = Array.from({ length: Math.ceil(count / MALFORMED.length) }, () => MALFORMED).flat();
    const sent = await mapConcurrent([...cases.entries()], 64, async ([index, { bytes, ...expected }]) => {
      if (index % 100 === 50) {
        const goal = await sender.submit(endpoint, "run", { text: "valid" }, { deadlineMs: 60_000 });
        expect(await goal.result()).toEqual({ text: "valid" });
      }
      return {
        ...expected,
        sourceSeq: (await nc.request(subject, bytes, { timeout: 30_000 })).json<{ seq: number }>().seq,
      };
    });
    await expectSettled(store, endpoint);
    await mapConcurrent(sent, 64, async ({ reason, digest, sourceSeq }) => {
      const at = factSubject("main", endpoint, { family: "quar", sourceSeq });
      const fact = await readFact({ store, space: "main" }, at, QuarantineFact);
      expect(fact).toMatchObject({ submissionDigest: digest, caller: { lifecycleUid: sender.me.uid } });
      expect(fact?.error.detail).toContain(reason);
    });
  } finally {
    await close();
  }
}
