/** The listing of unfinished operations that doctor asks for. */
import { expect, test } from "vitest";
import { createFrozenGateList } from "../../../services/auth/authority/operations.ts";
import { eachPage } from "../../../shared/core/async/each-page.ts";

const PAGE_ROWS = 10;
const RETIRED = { state: "retired", generation: 1, op: { opId: "op", kind: "retirement" } };
const BROKEN = { state: "unknown" };

const keyOf = (index: number): string => `gate.${String(index).padStart(26, "a")}`;

function ledgerWithGates(count: number) {
  const rows = Array.from({ length: count }, (_, at) => ({ key: keyOf(at), seq: at + 1, timeMs: 1, value: RETIRED }));
  let reads = 0;
  const ledgerPage = async (_bucket, _filter, cursor = 1) => {
    const page = rows.filter(({ seq }) => seq >= cursor).slice(0, PAGE_ROWS);
    reads += page.length;
    return { rows: page, ...(page.length === PAGE_ROWS && { cursor: page[PAGE_ROWS - 1].seq + 1 }) };
  };
  const readPage = createFrozenGateList({ ledgerPage });
  const list = async () => {
    reads = 0;
    const pages = await Array.fromAsync(eachPage(({ cursor }) => readPage(cursor)));
    return { found: pages.flatMap(({ unreadable }) => unreadable), reads };
  };
  return { rows, list };
}

test("a later listing reads only the gates that have changed, and reports a finding every time", async () => {
  const { rows, list } = ledgerWithGates(95);
  expect(await list()).toEqual({ found: [], reads: 95 });
  expect(await list()).toEqual({ found: [], reads: 1 });

  const [changed] = rows.splice(3, 1);
  rows.push({ ...changed, seq: 96, value: BROKEN });
  for (let seq = 97; seq < 130; seq += 1) rows.push({ key: keyOf(seq), seq, timeMs: 1, value: RETIRED });
  for (let round = 0; round < 2; round += 1) expect(await list()).toEqual({ found: [changed.key], reads: 35 });
});

test("all gates are read again after the broker has lost rows and used their revisions again", async () => {
  const { rows, list } = ledgerWithGates(25);
  await list();
  rows[20] = { ...rows[20], timeMs: 2, value: BROKEN };
  rows[24] = { ...rows[24], timeMs: 2 };
  expect((await list()).found).toEqual([keyOf(20)]);
});
