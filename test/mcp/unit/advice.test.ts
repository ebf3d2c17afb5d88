import { expect, test } from "vitest";
import { notExecuted } from "../../../shared/core/contract/errors.ts";
import { formatError } from "../../../shared/mcp/format.ts";

test.each([
  ["list peers with cotal who, or use owner.actor", "list peers with cotal_roster, or use owner.actor"],
  ["cotal who --json shows each peer", "cotal_roster shows each peer"],
  ["use the one that cotal whoami shows", "use the one that cotal_orientation shows"],
  ["see it with cotal run show abc", "see it with cotal_run show abc"],
  ["use cotal despawn --force", "use cotal despawn --force"],
  ["ask the operator for a grant: cotal actor grant", "ask the operator for a grant: cotal actor grant"],
])("a tool's error turns the advice %j into %j", (advice, next) => {
  expect(JSON.parse(formatError(notExecuted("not-found", "no", advice)))).toMatchObject({ next });
});
