/** Converting rows to permissions, size limits and store exports. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { NO_COMMANDS } from "../../../shared/profiles/client-profiles.ts";
import { storeExports } from "../../../shared/core/contract/exports.ts";
import { REQUIRED_CONTROL_LINE, REQUIRED_PAYLOAD, checkJwtSize } from "../../../shared/profiles/size-limits.ts";
import { pairedDeny, permissionsOf } from "../../../shared/profiles/permissions.ts";
import { Account, type Row, pub, queueSub, sub } from "../../../shared/core/contract/permission-row.ts";
import { profileRows } from "../../../shared/profiles/matrix.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { overlap } from "../../../shared/core/contract/channels.ts";
import { matches } from "../../../shared/core/contract/channels.ts";
import { patterns, smallChannels } from "../../support/random/arbitraries.ts";
import { refusal } from "../../support/refusal.ts";
import { MAX_JWT_BYTES } from "../../../shared/identity/keys/user-jwt.ts";

const front = Account.Front;
const of = (rows: readonly Row[]) => permissionsOf(rows, front);

describe("permissionsOf", () => {
  test("ignores other accounts' rows and removes duplicates", () => {
    const rows = [
      pub(front, "a", "w"),
      pub(front, "a", "w"),
      pub("store", "b", "w"),
      sub(front, "c", "w"),
      sub("system", "d", "w"),
    ];
    expect(of(rows)).toEqual({ pub: { allow: ["a"], deny: [] }, sub: { allow: ["c"], deny: [] } });
  });

  test("an empty side denies everything: an absent list would allow it", () => {
    expect(of([])).toEqual({ pub: { allow: [], deny: [">"] }, sub: { allow: [], deny: [">"] } });
    expect(of([pub(front, "a", "w")]).sub).toEqual({ allow: [], deny: [">"] });
    expect(of([sub(front, "a", "w")]).pub).toEqual({ allow: [], deny: [">"] });
  });

  test("a queue row allows that queue only, and keeps its paired deny", () => {
    expect(of([queueSub(front, "a.*", "q", "w")]).sub).toEqual({ allow: ["a.* q"], deny: ["a.*.>"] });
  });

  test.each([
    ["a.*", ["a.*.>"]],
    ["*", ["*.>"]],
    ["*.*", ["*.*.>"]],
    ["a", []],
    ["a.>", []],
    ["a.*.b", []],
    ["a*", []],
  ])("the deny beside %s is %j", (entry, deny) => {
    expect(pairedDeny(entry)).toEqual(deny);
  });
});

describe("W9.05 a deny never blocks an allowed entry", () => {
  const reading = (...entries: string[]) => of(entries.map((entry) => sub(front, `c.${entry}`, "w"))).sub;

  test("an entry contained in another adds no deny", () => {
    expect(reading("team.*", "team.>")).toEqual({ allow: ["c.team.>"], deny: [] });
    expect(reading("*", ">", "a.*")).toEqual({ allow: ["c.>"], deny: [] });
    expect(reading("a", "a.*", "b.*")).toEqual({ allow: ["c.a", "c.a.*", "c.b.*"], deny: ["c.a.*.>", "c.b.*.>"] });
  });

  test.each([
    [["*", "team.>"]],
    [["team.*", "team.a.b"]],
    [["team.*", "team.a.*"]],
    [["*.b", "a.*", "a.b.>"]],
    [["*", "*.*"]],
  ])("rejects the conflicting entries %j and names both", (entries) => {
    const { code, message, next } = refusal(() => reading(...entries));
    expect(code).toBe("bad-request");
    expect(entries.filter((entry) => message.includes(`c.${entry}`)).length).toBeGreaterThanOrEqual(2);
    expect(next).toMatch(/ends in >/);
  });

  test("an accepted list allows exactly the channels that it matches", async () => {
    await fc.assert(
      fc.property(fc.array(patterns, { minLength: 1, maxLength: 4 }), smallChannels, (entries, channel) => {
        let side: { allow: string[]; deny: string[] };
        try {
          side = reading(...entries);
        } catch {
          return;
        }
        const wanted = entries.some((entry) => matches(entry, channel));
        const got =
          side.allow.some((entry) => matches(entry, `c.${channel}`)) &&
          !side.deny.some((entry) => matches(entry, `c.${channel}`));
        expect({ entries, channel, got }).toEqual({ entries, channel, got: wanted });
      }),
      { numRuns: 2000 },
    );
  });

  test("two patterns overlap when some channel matches both", async () => {
    const alphabet = ["a", "b", "z"];
    const universe = [1, 2, 3, 4, 5, 6].flatMap((length) => product(alphabet, length));
    await fc.assert(
      fc.property(patterns, patterns, (one, other) => {
        const witness = universe.some((channel) => matches(one, channel) && matches(other, channel));
        expect({ one, other, overlap: overlap(one, other) }).toEqual({ one, other, overlap: witness });
      }),
      { numRuns: 300 },
    );
  });

  function product(letters: readonly string[], length: number): string[] {
    return length === 1
      ? [...letters]
      : product(letters, length - 1).flatMap((head) => letters.map((tail) => `${head}.${tail}`));
  }
});

describe("PD.12 size limits", () => {
  const none = of([]);

  test("a JWT is limited to exactly 60 KiB", () => {
    expect(MAX_JWT_BYTES).toBe(61_440);
    expect(() => checkJwtSize("x".repeat(61_440), none)).not.toThrow();
    expect(refusal(() => checkJwtSize("x".repeat(61_441), none)).code).toBe("resource-exhausted");
    // Bytes, not characters.
    expect(refusal(() => checkJwtSize("é".repeat(30_721), none)).code).toBe("resource-exhausted");
  });

  test("the error gives the longest entry, truncated, and the entry count", () => {
    const long = `c.${"x".repeat(300)}`;
    const rows = [pub(front, "c.short", "w"), sub(front, long, "w"), sub(front, "c.b", "w")];
    const { message, next, outcome } = refusal(() => checkJwtSize("x".repeat(70_000), of(rows)));
    expect(message).toContain("70000 bytes");
    expect(message).toContain("3 entries");
    expect(message).toContain(`${long.length} characters`);
    expect(message).toContain(`${long.slice(0, 120)}…`);
    expect(message.length).toBeLessThan(400);
    expect(next).toContain("team.>");
    expect(outcome).toBe("not-executed");
  });

  test("the required broker settings fit the largest credential", () => {
    expect(REQUIRED_CONTROL_LINE).toBe(65_536);
    expect(MAX_JWT_BYTES + 2048).toBeLessThan(REQUIRED_CONTROL_LINE);
    expect(REQUIRED_PAYLOAD).toBeGreaterThan(262_144);
  });

  test("PD.12 an agent with the longest channel and names has reproducible permissions within the limit", () => {
    const scope = {
      space: "s".repeat(32),
      holder: { principal: { owner: `u_${"a".repeat(26)}`, actor: "b".repeat(64) }, uid: "c".repeat(32) },
      inboxNonce: "d".repeat(64),
      allowSubscribe: ["e".repeat(4096)],
      allowPublish: [],
      role: "f".repeat(64),
      ...NO_COMMANDS,
    };
    const twice = [1, 2].map(() => canonicalDigest(of(profileRows("agent", scope))));
    expect(twice[0]).toBe(twice[1]);
    expect(JSON.stringify(of(profileRows("agent", scope))).length).toBeLessThan(MAX_JWT_BYTES);
  });
});

describe("W9.19 the exports of the store", () => {
  test("match the expected list exactly", () => {
    const P = "cotal.main";
    expect(
      storeExports("main")
        .map(({ subject }) => subject)
        .toSorted(),
    ).toEqual(
      [
        `${P}.chat.>`,
        `${P}.inst.>`,
        `${P}.svc.>`,
        `${P}.epj.>`,
        `${P}.epe.>`,
        `${P}.epr.>`,
        `${P}.ept.*.*.*.*.schedule`,
        "$KV.cotal_presence_main.>",
        "$O.*.C.*",
        "$O.*.M.*",
        "$JS.API.CONSUMER.MSG.NEXT.DM_main.*",
        "$JS.API.CONSUMER.MSG.NEXT.DLV_main.*",
        "$JS.API.CONSUMER.MSG.NEXT.TASK_main.*",
        "$JS.ACK.DM_main.>",
        "$JS.ACK.DLV_main.>",
        "$JS.ACK.TASK_main.>",
        "$JS.API.CONSUMER.MSG.NEXT.EPF_main.*",
        "$JS.ACK.EPF_main.>",
      ].toSorted(),
    );
  });

  test("names are unique, and no export of one space covers another's", () => {
    const main = storeExports("main");
    expect(new Set(main.map(({ name }) => name)).size).toBe(main.length);
    const other = storeExports("main2").map(({ subject }) => subject);
    const shared = main.filter(({ subject }) => other.some((theirs) => overlap(subject, theirs)));
    // A bucket's name is one token: the account keeps spaces apart there, and the grant names the bucket.
    expect(shared.map(({ name }) => name)).toEqual(["xfer-chunks", "xfer-meta"]);
  });

  test("W9.09 include only the two object store upload subjects, and no JetStream API but pulls", () => {
    const uploads = storeExports("main").filter(({ subject }) => subject.startsWith("$O."));
    expect(uploads.map(({ subject }) => subject)).toEqual(["$O.*.C.*", "$O.*.M.*"]);
    const asked = storeExports("main").filter(({ subject }) => subject.startsWith("$JS.API."));
    expect(asked.filter(({ subject }) => !subject.startsWith("$JS.API.CONSUMER.MSG.NEXT."))).toEqual([]);
  });
});
