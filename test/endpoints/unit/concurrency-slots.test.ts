/** Concurrency limits, and which commands share slots. */
import { describe, expect, test } from "vitest";
import { EXAMPLE_HOLDERS } from "../../../scripts/generate/example-holders.ts";
import { deliveryLane } from "../../../services/delivery/endpoint.ts";
import { provisionerLane } from "../../../services/provisioner/endpoint.ts";
import { type BuiltProfile, PROFILES, profileRows } from "../../../shared/profiles/matrix.ts";
import { createConcurrencySlots } from "../../../shared/endpoints/server/concurrency-slots.ts";
import { builtinContract } from "../../../shared/profiles/builtin-contracts.ts";
import { PROVISIONER_CLUSTER } from "../../../shared/spaces/contract/provisioner.ts";

describe("concurrency slots", () => {
  const alone = { owner: "u_one", actor: "a" };
  const callers = (owner: string, count: number) =>
    Array.from({ length: count }, (_, n) => ({ owner, actor: `a${n}` }));

  test("one owner leaves a quarter of the slots for others, and releases are credited correctly", () => {
    const places = createConcurrencySlots(16, 4);
    const tries = callers("u_one", 8).flatMap((from) => Array.from({ length: 4 }, () => from));
    const taken = tries.filter((from) => places.acquire(from));
    expect(taken).toHaveLength(12);
    expect(callers("u_two", 4).filter((from) => places.acquire(from))).toHaveLength(4);
    expect(places.acquire({ owner: "u_three", actor: "a0" })).toBe(false);
    for (const from of taken) places.release(from);
    expect(tries.filter((from) => places.acquire(from))).toHaveLength(12);
  });

  test("a single caller can use its full allowance, even if that is every slot", () => {
    const places = createConcurrencySlots(4, 4);
    expect(Array.from({ length: 5 }, () => places.acquire(alone))).toEqual([true, true, true, true, false]);
  });

  test("a rejected request does not use a slot", () => {
    const places = createConcurrencySlots(8, 1);
    expect([places.acquire(alone), ...Array.from({ length: 9 }, () => places.acquire(alone))]).toEqual([
      true,
      ...Array.from({ length: 9 }, () => false),
    ]);
    expect(callers("u_two", 5).filter((from) => places.acquire(from))).toHaveLength(5);
  });
});

/** The lanes that this profile can send requests to. */
function lanesOf(profile: BuiltProfile, endpoint: string, names: readonly string[], lane: (name: string) => string) {
  const subjects = profileRows(profile, EXAMPLE_HOLDERS[profile]).map(({ subject }) => subject.split("."));
  const open = names.filter((name) =>
    subjects.some(([, , category, , of, command]) => category === "ep" && of === endpoint && command === name),
  );
  return open.map(lane);
}

const UNTRUSTED = (Object.keys(EXAMPLE_HOLDERS) as BuiltProfile[]).filter((name) => !PROFILES[name].trusted);
const DELIVERY = [...builtinContract("delivery").commands.keys()];
const PROVISIONER = PROVISIONER_CLUSTER.commands.map(({ name }) => name);

describe("PF.04 clients cannot delay the commands that disconnect them:", () => {
  test.each(UNTRUSTED)("%s shares no slots with daemon requests", (profile) => {
    const daemons = new Set(["evict-principals", "acl-swept"].map(deliveryLane));
    const lanes = lanesOf(profile, "delivery", DELIVERY, deliveryLane);
    expect(lanes.filter((lane) => daemons.has(lane))).toEqual([]);
    const entering = new Set([provisionerLane("daemon-enter")]);
    const asked = lanesOf(profile, "provisioner", PROVISIONER, provisionerLane);
    expect(asked.filter((lane) => entering.has(lane))).toEqual([]);
  });

  test("an agent shares no slots with the operator's provisioner requests", () => {
    const agents = lanesOf("agent", "provisioner", PROVISIONER, provisionerLane);
    expect([agents.length > 0, agents.includes(provisionerLane("mint"))]).toEqual([true, false]);
  });
});
