import { expect, test } from "vitest";
import { WORKSPACE_CLUSTER } from "../../../coding/contract/workspace.ts";
import { EXAMPLE_HOLDERS } from "../../../scripts/generate/example-holders.ts";
import { profileRows } from "../../../shared/profiles/matrix.ts";

test("PF.01 W10.10 of the commands of coding tasks, the operator may call only move-tasks", () => {
  const { principal, uid } = EXAMPLE_HOLDERS.operator.holder;
  const rows = profileRows("operator", EXAMPLE_HOLDERS.operator)
    .filter(({ subject }) => WORKSPACE_CLUSTER.commands.some(({ name }) => subject.includes(`.manager.${name}.`)))
    .map(({ op, subject }) => `${op} ${subject}`);
  expect(rows).toEqual([`pub cotal.main.ep.one.manager.move-tasks.${principal.owner}.${principal.actor}.${uid}.*`]);
});
