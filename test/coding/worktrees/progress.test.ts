/** The work so far, as a person who watches a run sees it. */
import { expect, test } from "vitest";
import { git, writeFiles } from "../../support/changes/repository.ts";
import { newTask } from "../support/expiry.ts";

test("the diff has edited and new files, and says when it is cut", async () => {
  const { workspace, path } = await newTask();
  const read = async () => (await workspace.operations.progress({ owner: "owner", run: "run1", diffOf: "fix" })).diff;
  writeFiles(path, { "a.txt": "two\n", "b.txt": "new\n" });
  const short = await read();
  git(path, "add", "--intent-to-add", "b.txt");
  expect(short).toEqual({ text: git(path, "diff", "HEAD", "--", "a.txt", "b.txt"), isCut: false });
  writeFiles(path, { "c.txt": "line\n".repeat(100_000) });
  expect(await read()).toMatchObject({ text: expect.stringContaining("+line\n"), isCut: true });
});
