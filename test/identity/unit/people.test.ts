/** How ID tokens become names, and how those are shown. */
import { expect, test } from "vitest";
import { namePerson } from "../../../services/auth/authority/people.ts";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { profileOf } from "../../../shared/identity/contract/profile.ts";
import { peerLabel } from "../../../shared/sdk/index.ts";

const [A, B, C] = ["a", "b", "c"].map((letter) => `u_${letter.repeat(26)}`);

test.each([
  [{ preferred_username: "Zoë.Smith@example.com", name: "Z" }, "zoe-smith"],
  [{ preferred_username: "\u0430lice" }, "lice"],
  [{ preferred_username: "李", email: "li@example.com" }, "li"],
  [{ email: "boss@example.com", email_verified: false, name: "Eve Adams" }, "eve-adams"],
  [{ preferred_username: 7, nickname: "a\nb", name: "x".repeat(200) }, "x".repeat(40)],
  [{ name: "A <a@example.com>" }, undefined],
  [null, undefined],
])("the claims %j ask for the name %s", (claims, name) => {
  expect(profileOf(claims).username).toBe(name);
});

test.each([
  [`${A}.cli`, "alice", "alice"],
  [`${A}.cli`, "cli", "alice"],
  [`${A}.cli`, "bob", "bob (alice)"],
  [`${A}.bob`, "bob", "alice.bob"],
  [`${B}.Alice`, "Alice", "bob.Alice"],
  [`${B}.scout`, "scout", "scout"],
  [`${C}.cli`, "alice", `alice (${C}.cli)`],
])("bob sees %s with the display name %s as %s", (id, name, label) => {
  expect(peerLabel({ id, name }, B, { [A]: "alice", [B]: "bob" })).toBe(label);
});

test("an agent's generated name is shown only to tell two agents apart", () => {
  const names = ["coder_99c817b07b", "coder_0123456789", "code_reviewer_99c817b07b", "team_lead"];
  expect(names.map((name) => agentLabel(name, names))).toEqual([names[0], names[1], "code_reviewer", "team_lead"]);
});

test("a name that was reserved before a crash stays with its owner, and racing namesakes get their own", async () => {
  const rows = new Map<string, object>();
  let crashes = true;
  const ledger = {
    read: async (_, key) => (rows.has(key) ? { kind: "value", revision: 1, value: rows.get(key) } : { kind: "absent" }),
    create: async (_, key, value) => {
      if (crashes && key.startsWith("person.")) throw new Error("crashed");
      if (rows.has(key)) throw notExecuted(ErrorCode.Conflict, "exists");
      return rows.set(key, value).size;
    },
    cas: async () => 2,
  };
  const signIn = async (owner: string) =>
    (await namePerson(ledger, { value: { owner, actor: "cli", name: "cli" } }, { username: "al" })).value.name;
  await expect(signIn(A)).rejects.toThrow("crashed");
  crashes = false;
  expect(await Promise.all([B, C, A, B].map(signIn))).toEqual(["al-2", "al-3", "al", "al-2"]);
});
