import { expect, test } from "vitest";
import { peerLabels } from "../../../cli/messaging/format-peers.ts";

test.each([
  ["a member's own actors need no owner", ["me.carol"], "me", ["carol"]],
  ["a member sees another owner even if it is the only one", ["other.carol"], "me", ["carol (other.carol)"]],
  ["the operator sees a single owner once", ["a.carol", "a.x"], undefined, ["carol", "carol (x)", "", "Owner: a"]],
  ["the operator sees each of several owners", ["a.x", "b.x"], undefined, ["carol (a.x)", "carol (b.x)"]],
])("%s", (_, ids, viewerOwner, lines) => {
  const { label, footer } = peerLabels(ids, viewerOwner);
  expect([...ids.map((id) => label({ id, name: "carol" })), ...footer]).toEqual(lines);
});
