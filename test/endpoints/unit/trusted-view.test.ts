/** How an endpoint looks up and caches a caller's permissions (PA.10). */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { type TrustedViewOptions, trustedView } from "../../../shared/sdk/endpoint/trusted-view.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { compileContract } from "../../../shared/endpoints/contract/schema/contract.ts";
import { defineCluster } from "../../../shared/endpoints/contract/schema/declare.ts";
import { filterDescriptor, describeFor } from "../../../shared/endpoints/contract/schema/descriptor.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";
import { AuthzMode } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { failure, refusal } from "../../support/refusal.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

const ENDPOINT = "com.example.echo";
const contract = compileContract(
  [
    defineCluster({
      urn: "com.example.echo.v1",
      revision: 1,
      commands: [
        { name: "say", class: "ephemeral", effect: "read", output: z.string() },
        { name: "audit", class: "ephemeral", effect: "read", capability: "audit", output: z.string() },
        { name: "poke", class: "ephemeral", effect: "write", modes: ["self", "owner", "any", "exact"] },
      ],
    }),
  ],
  createValidators(),
);

const caller = (actor: string): Caller => ({
  principal: { owner: "local", actor },
  uid: "u".repeat(26),
});

type Answer = readonly string[] | null | "away";

/** A fake space that replies per actor, with a manual clock. */
function setUp(answers: Record<string, Answer>, over: Partial<TrustedViewOptions> = {}) {
  const asked: unknown[] = [];
  const faults: string[] = [];
  const clock = { now: 0 };
  const call: Call = async (endpoint, command, args, options) => {
    asked.push([endpoint, command, args, options]);
    await Promise.resolve();
    const { actor } = (args as { caller: { actor: string } }).caller;
    const answer = answers[actor];
    if (answer === "away" || answer === undefined) throw new CotalError(ErrorCode.Unavailable, "nobody answers");
    return { data: { capabilities: answer }, instanceId: "p".repeat(26), epoch: 1 };
  };
  const view = trustedView({
    call,
    endpoint: ENDPOINT,
    contract,
    now: () => clock.now,
    onFault: ({ code }) => faults.push(code),
    ...over,
  });
  return { view, asked, clock, faults, answers };
}

const shown = async ({ view }: ReturnType<typeof setUp>, actor: string) => {
  const described = { endpoint: ENDPOINT, registrationRevision: 1, contract };
  const { commands } = describeFor(described, await view(caller(actor)));
  return commands.map(({ name, modes }) => (modes === undefined ? name : `${name} ${modes.join(" ")}`));
};

describe("filtering by caller", () => {
  test("PA.10 each caller sees only its permitted commands on this endpoint", async () => {
    const at = setUp({
      plain: [ENDPOINT],
      auditor: [`${ENDPOINT}:audit`],
      both: [ENDPOINT, `${ENDPOINT}:audit`],
      scatterer: [`${ENDPOINT}@all`],
      none: [],
      elsewhere: ["com.example.other", "com.example.other:audit", "serve", "audit"],
      longer: ["com.example.echo.more", "com.example.ech"],
    });
    expect(await shown(at, "plain")).toEqual(["say", "poke owner self"]);
    expect(await shown(at, "auditor")).toEqual(["audit"]);
    expect(await shown(at, "both")).toEqual(["say", "audit", "poke owner self"]);
    expect(await shown(at, "scatterer")).toEqual(["say", "poke owner self"]);
    for (const actor of ["none", "elsewhere", "longer"]) expect(await shown(at, actor)).toEqual([]);
  });

  test("PA.10 hides ungrantable modes and unknown commands", async () => {
    const view = await setUp({ plain: [ENDPOINT] }).view(caller("plain"));
    const open = Object.values(AuthzMode).filter((mode) => view?.admits("poke", mode) === true);
    expect(open).toEqual(["self", "owner", "child", "ledger"]);
    expect(view?.admits("nothing", undefined)).toBe(false);
    expect(view?.admits("constructor", undefined)).toBe(false);
  });

  test("shows everything in an open space", async () => {
    const at = setUp({ anybody: null });
    expect(await shown(at, "anybody")).toEqual(["say", "audit", "poke any exact owner self"]);
  });
});

describe("lookup failures", () => {
  test("PA.10 describe is unavailable with a reason, and the failure is not cached", async () => {
    const at = setUp({ plain: "away" });
    expect(await failure(shown(at, "plain"))).toMatchObject({ code: "unavailable", outcome: "not-executed" });
    expect(at.faults).toEqual(["unavailable"]);
    at.answers["plain"] = [ENDPOINT];
    expect(await shown(at, "plain")).toEqual(["say", "poke owner self"]);
  });

  test("PA.10 rejects a malformed response", async () => {
    const call: Call = () => Promise.resolve({ data: { capabilities: "all" }, instanceId: "p".repeat(26), epoch: 1 });
    expect(await setUp({}, { call }).view(caller("plain"))).toBeUndefined();
  });

  test("PA.10 an issued caller gets no view and causes no lookup", async () => {
    const at = setUp({ plain: [ENDPOINT] });
    const issued = { ...caller("plain"), generation: "0".repeat(32) };
    expect(await at.view(issued)).toBeUndefined();
    expect(at.asked).toEqual([]);
    expect(refusal(() => describeFor({ endpoint: ENDPOINT, registrationRevision: 1, contract }, undefined)).code).toBe(
      "unavailable",
    );
  });

  test("a synchronous throw gives no view and is not cached", async () => {
    let broken = true;
    const call: Call = () => {
      if (broken) throw new Error("no rail");
      return Promise.resolve({ data: { capabilities: [] }, instanceId: "p".repeat(26), epoch: 1 });
    };
    const at = setUp({}, { call });
    expect(await at.view(caller("plain"))).toBeUndefined();
    broken = false;
    expect(await at.view(caller("plain"))).toBeDefined();
  });
});

describe("caching", () => {
  test("PA.10 concurrent lookups are shared and refreshed after a second", async () => {
    const at = setUp({ plain: [ENDPOINT], other: [] });
    await Promise.all([...Array.from({ length: 50 }, () => at.view(caller("plain"))), at.view(caller("other"))]);
    expect(at.asked).toHaveLength(2);
    expect(at.asked[0]).toEqual([
      "provisioner",
      "caller-view",
      { endpoint: ENDPOINT, caller: { owner: "local", actor: "plain", uid: "u".repeat(26) } },
      { deadlineMs: 2000 },
    ]);
    at.answers["plain"] = [];
    at.clock.now = 999;
    expect(await shown(at, "plain")).toEqual(["say", "poke owner self"]);
    at.clock.now = 1000;
    expect(await shown(at, "plain")).toEqual([]);
    expect(at.asked).toHaveLength(3);
  });

  test("each lifecycle of a name is looked up separately", async () => {
    const at = setUp({ plain: [ENDPOINT] });
    await at.view(caller("plain"));
    await at.view({ ...caller("plain"), uid: "v".repeat(26) });
    expect(at.asked).toHaveLength(2);
  });

  test("lookups over the concurrency limit get no view", async () => {
    let asked = 0;
    const call: Call = () => {
      asked += 1;
      return new Promise(() => undefined);
    };
    const at = setUp({}, { call });
    const views = Array.from({ length: 300 }, (_, n) => at.view(caller(`a${n}`)));
    expect(asked).toBe(256);
    expect(await views[299]).toBeUndefined();
  });

  test("never returns the unfiltered descriptor without a view", () => {
    const whole = describeFor(
      { endpoint: ENDPOINT, registrationRevision: 1, contract, publicDescriptor: true },
      undefined,
    );
    expect(filterDescriptor(whole, { admits: () => false })).toMatchObject({ commands: [], clusters: [] });
  });
});
