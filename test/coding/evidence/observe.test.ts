/** A check is confirmed only if it used the change. `observe.slow.test.ts` has the details. */
import { expect, test } from "vitest";
import { describeEvidence } from "../../../coding/contract/evidence-text.ts";
import { checkedProject } from "../support/checked-project.ts";

test("a check that skips a changed test is not confirmed, and one that runs it is", async () => {
  const files = { "add.sh": "echo 3\n", "tests/add.sh": "sh add.sh\n", "tests/slow.sh": "true\n" };
  const { change, edit, check } = checkedProject("sh tests/add.sh", files);

  const skipped = await change({ "add.sh": "echo 4\n", "tests/slow.sh": "false\n" });
  expect(describeEvidence(skipped.evidence, undefined).slice(0, 5)).toEqual([
    expect.stringMatching(/^Tests: NOT CONFIRMED .*: the check never read the changed test tests\/slow.sh$/),
    "  Not measured: add.sh (this was read during the check, which does not show that it ran)",
    "  Before the change: passed",
    "  The changed tests could not be told apart from what already failed or did not run.",
    "  Changed tests that the check never read (by access times): tests/slow.sh",
  ]);

  edit({ "tests/slow.sh": "true\n", "tests/add.sh": 'test "$(sh add.sh)" = 4\n' });
  expect((await check()).evidence?.tests).toMatchObject({
    after: { status: "passed", reads: { observedBy: ["access-times"], unreadTests: { count: 0 } } },
    changedTests: "fail",
  });
});
