/** Space settings and an agent's three channel lists (§9). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { channelLists } from "../../../services/provisioner/identity/acl-lists.ts";
import { contains } from "../../../shared/core/contract/channels.ts";
import { DEFAULT_LIMITS, SpaceSettings } from "../../../shared/core/contract/space-settings.ts";
import { patterns } from "../../support/random/arbitraries.ts";
import { refusal } from "../../support/refusal.ts";

const settings = {
  v: 1,
  space: "main",
  auth: "static",
  reads: "mediated",
  replicas: 1,
  groups: 4,
  daemons: { provisioner: "u_aaaaaaaaaaaaaaaaaaaaaaaaaa.provisioner" },
  limits: DEFAULT_LIMITS,
};

describe("space settings have a strict schema", () => {
  test("accepts the row that the provisioner writes", () => {
    expect(SpaceSettings.safeParse(settings).success).toBe(true);
  });

  test.each<[string, object]>([
    ["an unknown field", { extra: 1 }],
    ["another version", { v: 2 }],
    ["another mode", { auth: "none" }],
    ["direct reads", { reads: "direct" }],
    ["two replicas", { replicas: 2 }],
    ["no group", { groups: 0 }],
    ["65 groups", { groups: 65 }],
    ["no limits", { limits: undefined }],
    ["limits with an unknown field", { limits: { agent: { subs: 1, payload: 1, conn: 1 } } }],
    ["a negative limit", { limits: { agent: { subs: -2, payload: 1 } } }],
    ["a non-string daemon", { daemons: { x: 1 } }],
  ])("%s is refused", (_what, change) => {
    expect(SpaceSettings.safeParse({ ...settings, ...change }).success).toBe(false);
  });
});

describe("W9.04 the three lists", () => {
  test("the read list defaults to what is joined, the post list to nothing", () => {
    expect(channelLists({ subscribe: ["#general", "team.>"] })).toEqual({
      subscribe: ["general", "team.>"],
      allowSubscribe: ["general", "team.>"],
      allowPublish: [],
    });
    expect(channelLists({})).toEqual({ subscribe: [], allowSubscribe: [], allowPublish: [] });
  });

  test("entries are sanitised once and deduplicated", () => {
    expect(channelLists({ allowPublish: ["a b", "a_b", "#a_b"] }).allowPublish).toEqual(["a_b"]);
  });

  test.each([
    [["team.>"], ["team.*"]],
    [["team"], ["team.>"]],
    [["team.>"], ["team.a.>", "team.b.>"]],
    [["perm.>"], ["perm.*"]],
    [[">"], ["*"]],
    [["a"], []],
  ])("joining %j with the read list %j is refused, and the entry is named", (subscribe, allowSubscribe) => {
    const { code, message } = refusal(() => channelLists({ subscribe, allowSubscribe }));
    expect(code).toBe("bad-request");
    expect(message).toContain(subscribe[0]);
  });

  test("accepts joins exactly when each is contained in one read entry", async () => {
    const list = fc.array(patterns, { maxLength: 4 });
    await fc.assert(
      fc.property(list, list, (subscribe, allowSubscribe) => {
        const inside = subscribe.every((one) => allowSubscribe.some((entry) => contains(entry, one)));
        const call = () => channelLists({ subscribe, allowSubscribe });
        const accepted = inside ? call().subscribe.length >= 0 : refusal(call).code !== "bad-request";
        expect(accepted).toBe(inside);
      }),
    );
  });
});
