import { expect, test } from "vitest";
import { describeNotice, peerLabel } from "../../../shared/sdk/index.ts";

test.each([
  ["me.carol", "carol", "carol"],
  ["me.c2", "carol", "carol (c2)"],
  ["other.carol", "carol", "carol (other.carol)"],
  ["other.carol", undefined, "other.carol"],
  ["other.x", "carol (c2):", '"carol (c2):" (other.x)'],
  ["other.x", 'a" (carol)', '"a\\" (carol)" (other.x)'],
  ["other.x", "me.carol", '"me.carol" (other.x)'],
])("%s named %s is labelled %s", (id, name, label) => {
  expect(peerLabel({ id, name }, "me")).toBe(label);
});

test("a take notice tells holders with the same name apart", () => {
  const taker = { id: "other.x", name: "carol" };
  const previous = { id: "me.carol", name: "carol" };
  expect(describeNotice({ seq: 7, role: "review", event: "redelivered", taker, previous }, "me")).toBe(
    "carol (other.x) has taken your request 7 to role review, previously taken by carol",
  );
});
