/** An endpoint permission matches only the request form that it was built for (§13.2, §13.9). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { permissionsOf } from "../../../shared/profiles/permissions.ts";
import { sub } from "../../../shared/core/contract/permission-row.ts";
import { matches } from "../../../shared/core/contract/channels.ts";
import {
  type CallAddress,
  Rail,
  type TargetBlock,
  endpointSubjects,
} from "../../../shared/endpoints/contract/wire/grammar.ts";
import { publisherGrants, dataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import { MODES, addresses, callers, nonces } from "../support/endpoint-subjects.ts";
import { refusal } from "../../support/refusal.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

const OWNER = "u_aaaaaaaaaaaaaaaaaaaaaaaaaa";
const OTHER = "u_bbbbbbbbbbbbbbbbbbbbbbbbbb";
const UID = "c".repeat(26);
const OTHER_UID = "d".repeat(26);
const INSTANCE = "i".repeat(26);
const OTHER_INSTANCE = "j".repeat(26);
const GENERATION = "0".repeat(32);
const NONCE = "0123456789abcdefghij_-";
const me: Caller = { principal: { owner: OWNER, actor: "alice" }, uid: UID };
const issued: Caller = { ...me, generation: GENERATION };
const rails = endpointSubjects("main");
const mine = `${OWNER}.alice.${UID}`;

const one = (command: string, target?: TargetBlock): CallAddress => ({
  route: "one",
  endpoint: "a",
  command,
  ...(target === undefined ? {} : { target }),
});

describe("PD.06 W132.08 a caller's exact rows", () => {
  test.each<[string, CallAddress, Caller, string]>([
    ["untargeted", one("run"), me, `cotal.main.ep.one.a.run.${mine}.*`],
    ["self", one("run", { mode: "self" }), me, `cotal.main.ep.one.a.run.self.${mine}.*`],
    ["owner", one("run", { mode: "owner", owner: OWNER }), me, `cotal.main.ep.one.a.run.owner.${OWNER}.${mine}.*`],
    ["any", one("run", { mode: "any", owner: "*" }), me, `cotal.main.ep.one.a.run.any.*.${mine}.*`],
    ["child", one("run", { mode: "child", owner: OWNER }), me, `cotal.main.ep.one.a.run.child.${OWNER}.${mine}.*`],
    ["ledger", one("run", { mode: "ledger", owner: OTHER }), me, `cotal.main.ep.one.a.run.ledger.${OTHER}.${mine}.*`],
    [
      "ledger mode for an operator",
      one("run", { mode: "ledger", owner: "*" }),
      me,
      `cotal.main.ep.one.a.run.ledger.*.${mine}.*`,
    ],
    [
      "handle",
      one("run", { mode: "handle", owner: OTHER, actor: "bob", uid: OTHER_UID }),
      me,
      `cotal.main.ep.one.a.run.handle.${OTHER}.bob.${OTHER_UID}.${mine}.*`,
    ],
    [
      "exact mode on the versioned rail",
      one("run", { mode: "exact", owner: OTHER, actor: "bob", uid: OTHER_UID }),
      issued,
      `cotal.main.ep.v1.one.a.run.exact.${OTHER}.bob.${OTHER_UID}.${mine}.${GENERATION}.*`,
    ],
    ["scatter", { route: "all", endpoint: "com.acme", command: "run" }, me, `cotal.main.ep.all.com_acme.run.${mine}.*`],
    [
      "one instance",
      { route: "inst", instanceId: INSTANCE, endpoint: "a", command: "run" },
      issued,
      `cotal.main.ep.v1.inst.a.${INSTANCE}.run.${mine}.${GENERATION}.*`,
    ],
    [
      "describe on every endpoint",
      { route: "one", endpoint: "*", command: "describe" },
      me,
      `cotal.main.ep.one.*.describe.${mine}.*`,
    ],
  ])("%s", (_what, address, caller, row) => {
    expect(rails.grant(address, caller)).toBe(row);
  });

  const open = (mode: "handle" | "exact", over: object) =>
    one("run", { mode, owner: OTHER, actor: "bob", uid: OTHER_UID, ...over });
  test.each<[string, CallAddress, Caller?]>([
    ["every owner in owner mode", one("run", { mode: "owner", owner: "*" })],
    ["every owner in child mode", one("run", { mode: "child", owner: "*" })],
    ["every owner in handle mode", open("handle", { owner: "*" })],
    ["every actor in handle mode", open("handle", { actor: "*" })],
    ["every incarnation in handle mode", open("handle", { uid: "*" })],
    ["every owner in exact mode", open("exact", { owner: "*" })],
    ["every actor in exact mode", open("exact", { actor: "*" })],
    ["every incarnation in exact mode", open("exact", { uid: "*" })],
    ["every command", one("*")],
    ["every mode", one("run", { mode: "*" as "any", owner: "*" })],
    ["a tail wildcard", one("run", { mode: "any", owner: ">" })],
    ["every endpoint", { route: "one", endpoint: "*", command: "run" }],
    ["describe of every instance", { route: "inst", endpoint: "*", instanceId: INSTANCE, command: "describe" }],
    ["a scatter of describe to all endpoints", { route: "all", endpoint: "*", command: "describe" }],
    ["a targeted describe everywhere", { route: "one", endpoint: "*", command: "describe", target: { mode: "self" } }],
    ["every instance", { route: "inst", endpoint: "a", instanceId: "*", command: "run" }],
    ["every caller", one("run"), { ...me, uid: "*" }],
    ["every owner as caller", one("run"), { ...me, principal: { owner: "*", actor: "alice" } }],
    ["every generation", one("run"), { ...me, generation: "*" }],
  ])("W132.08 PD.06 no row for %s", (_what, address, caller = me) => {
    expect(refusal(() => rails.grant(address, caller)).code).toBe("bad-request");
  });
});

describe("W132.08 W132.15 what a row matches", () => {
  /** Few values, so that generated cases often coincide. */
  const owners = fc.constantFrom(OWNER, OTHER);
  const uids = fc.constantFrom(UID, OTHER_UID);
  const someone = fc.record({ owner: owners, actor: fc.constantFrom("alice", "bob") });
  const someCaller: fc.Arbitrary<Caller> = fc
    .tuple(someone, uids, fc.boolean())
    .map(([principal, uid, isIssued]) => ({ principal, uid, ...(isIssued ? { generation: GENERATION } : {}) }));
  const someBlock: fc.Arbitrary<TargetBlock | undefined> = fc
    .tuple(fc.constantFrom(undefined, ...MODES), someone, uids)
    .map(([mode, { owner, actor }, uid]) => {
      if (mode === undefined) return undefined;
      if (mode === "self") return { mode };
      return mode === "handle" || mode === "exact" ? { mode, owner, actor, uid } : { mode, owner };
    });
  const someAddress: fc.Arbitrary<CallAddress> = fc
    .tuple(
      fc.constantFrom("one" as const, "all" as const, "inst" as const),
      fc.constantFrom("a", "b.c"),
      fc.constantFrom("run", "stop"),
      fc.constantFrom(INSTANCE, OTHER_INSTANCE),
      someBlock,
    )
    .map(([route, endpoint, command, instanceId, target]) => ({
      ...(route === "inst" ? { route, instanceId } : { route }),
      endpoint,
      command,
      ...(target === undefined ? {} : { target }),
    }));

  test("W132.08 only its own form and caller", async () => {
    await fc.assert(
      fc.property(someAddress, someCaller, someAddress, someCaller, (granted, holder, asked, caller) => {
        const same = JSON.stringify([granted, holder]) === JSON.stringify([asked, caller]);
        const subject = rails.request(asked, caller, NONCE);
        expect(matches(rails.grant(granted, holder), subject)).toBe(same);
        expect(matches(rails.grant(asked, caller), subject)).toBe(true);
      }),
      { numRuns: 2000 },
    );
  });

  test.each(["any", "ledger"] as const)("W132.08 a wildcard owner in mode %s matches no other mode", async (mode) => {
    await fc.assert(
      fc.property(someBlock, someCaller, (target, caller) => {
        const open = rails.grant(one("run", { mode, owner: "*" }), me);
        const subject = rails.request(one("run", target), caller, NONCE);
        const wanted = target?.mode === mode && JSON.stringify(caller) === JSON.stringify(me);
        expect(matches(open, subject)).toBe(wanted);
      }),
      { numRuns: 500 },
    );
  });

  test("W132.15 the rails are disjoint: a row of one matches no subject of the other", async () => {
    await fc.assert(
      fc.property(addresses, callers, nonces, (address, { principal, uid }, nonce) => {
        const plain = { principal, uid };
        const versioned = { principal, uid, generation: GENERATION };
        expect(matches(rails.grant(address, plain), rails.request(address, versioned, nonce))).toBe(false);
        expect(matches(rails.grant(address, versioned), rails.request(address, plain, nonce))).toBe(false);
      }),
    );
  });

  test.each([me, issued])("W132.11 the reply row %j has a deny that fixes its token count", (caller) => {
    const row = rails.replyGrant(caller);
    expect(row.endsWith(`.${UID}${caller.generation === undefined ? "" : `.${GENERATION}`}.*`)).toBe(true);
    expect(permissionsOf([sub("front", row, "")], "front").sub).toEqual({ allow: [row], deny: [`${row}.>`] });
  });
});

describe("PD.06 W132.07 a server's rows", () => {
  const served = rails.serve("com.acme", INSTANCE, "run");

  test("cover three routes on both rails, with the endpoint's queue group on the class rail", () => {
    expect(served.map(({ subject, queue }) => [subject, queue])).toEqual([
      ["cotal.main.ep.one.com_acme.run.>", "com_acme"],
      ["cotal.main.ep.all.com_acme.run.>", undefined],
      [`cotal.main.ep.inst.com_acme.${INSTANCE}.run.>`, undefined],
      ["cotal.main.ep.v1.one.com_acme.run.>", "com_acme"],
      ["cotal.main.ep.v1.all.com_acme.run.>", undefined],
      [`cotal.main.ep.v1.inst.com_acme.${INSTANCE}.run.>`, undefined],
    ]);
  });

  test("PD.06 match every form of the command and nothing else", async () => {
    await fc.assert(
      fc.property(addresses, callers, nonces, (drawn, caller, nonce) => {
        const own = { ...drawn, endpoint: "com.acme", command: "run" };
        const address = own.route === "inst" ? { ...own, instanceId: INSTANCE } : own;
        const heard = (at: CallAddress) => {
          const subject = rails.request(at, caller, nonce);
          return served.filter((row) => matches(row.subject, subject)).map(({ route }) => route);
        };
        expect(heard(address)).toEqual([address.route]);
        expect(heard({ ...address, command: "run-2" })).toEqual([]);
        expect(heard({ ...address, endpoint: "com.acme.x" })).toEqual([]);
        const elsewhere = address.route === "inst" ? { ...address, instanceId: OTHER_INSTANCE } : undefined;
        expect(elsewhere === undefined ? [] : heard(elsewhere)).toEqual([]);
      }),
    );
  });

  test("W132.11 allow replies only as its own incarnation, on both rails, with exact token counts", () => {
    const rows = rails.serveReplies("com.acme", INSTANCE, 3);
    expect(rows).toEqual([
      `cotal.main.ep.reply.com_acme.${INSTANCE}.3.*.*.*.*`,
      `cotal.main.ep.v1.reply.com_acme.${INSTANCE}.3.*.*.*.*.*`,
    ]);
    const reply = (caller: Caller, epoch: number) =>
      rows.filter((row) => {
        const tail = [mine, ...(caller.generation === undefined ? [] : [caller.generation]), NONCE].join(".");
        const rail = caller.generation === undefined ? Rail.Legacy : Rail.Versioned;
        return matches(row, `cotal.main.${rail}.reply.com_acme.${INSTANCE}.${epoch}.${tail}`);
      });
    expect([reply(me, 3), reply(issued, 3)]).toEqual([[rows[0]], [rows[1]]]);
    expect([reply(me, 2), reply(issued, 4)]).toEqual([[], []]);
  });

  test("PD.06 W132.19 allow events, timer requests and record writes at its epoch, but not arming timers", () => {
    const at = { endpoint: "com.acme", instanceId: INSTANCE, epoch: 3 };
    const rows = publisherGrants("main", at);
    expect(rows).toEqual({
      event: `cotal.main.epe.com_acme.${INSTANCE}.3.>`,
      timer: `cotal.main.ept.com_acme.${INSTANCE}.3.*.schedule`,
      record: `cotal.main.epr.com_acme.${INSTANCE}.3.>`,
    });
    const timer = (stage: "schedule" | "armed" | "fire", epoch: number) =>
      matches(rows.timer, dataSubject("main", { category: "ept", ...at, epoch, timerId: "t1", timer: stage }));
    expect([timer("schedule", 3), timer("schedule", 2)]).toEqual([true, false]);
    expect([timer("armed", 3), timer("fire", 3)]).toEqual([false, false]);
  });
});
