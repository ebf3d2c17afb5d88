/** Which repositories a trigger for tasks takes, and how a task names its own. */
import { expect, test } from "vitest";
import { approvalOf } from "../../../../services/workflow/effects/checkpoint.ts";
import { subjectOf } from "../../../../coding/contract/run-subject.ts";
import { repositoriesOfClone } from "../../../../coding/forge/clone-remotes.ts";
import { selectRepositories } from "../../../../coding/cli/triggers/task-repositories.ts";

test("a clone is one of its upstream and its origin, or else of all its remotes on a server", () => {
  const of = (remotes: Record<string, string>) =>
    repositoriesOfClone(
      Object.entries(remotes)
        .map(([name, url]) => `${name}\t${url} (fetch) [blob:none]\n${name}\tgit@a.example:push/only (push)\n`)
        .join(""),
    ).map(({ url }) => url);
  const [lib, shop] = ["git@a.example:acme/lib.git", "https://a.example/acme/shop"];
  expect(of({ lib, origin: "https://me:secret@a.example/me/shop", upstream: shop })).toEqual([
    shop,
    "https://a.example/me/shop",
  ]);
  expect(of({ lib, origin: "/srv/git/acme/shop.git" })).toEqual([lib]);
  expect(of({})).toEqual([]);
});

test("a manager that does not answer is not taken for a workspace without a remote", () => {
  expect(selectRepositories({ repositories: [], unreachable: [] })).toEqual([]);
  expect(() => selectRepositories({ repositories: [], unreachable: ["m"] })).toThrow("did not say");
});

test.each([
  [{ event: { repository: "acme/store", number: 3 }, repository: "acme/shop" }, "acme/store#3: Land?"],
  [{ issue: { number: 3, url: "https://a.example/acme/shop/issues/3" } }, "acme/shop#3: Land?"],
  [{ repository: "acme/shop", partOfPlan: { issue: 4 } }, "acme/shop#4: Land?"],
  [{ taskInput: { repository: "acme/shop" } }, "acme/shop: Land?"],
  [{ repository: "<!channel>/@here", issue: { number: 3 } }, "Land?"],
  [null, "Land?"],
])("the question of a run with the input %j", (input, expected) => {
  const run = { row: { runId: "r", name: "do.js", subject: subjectOf(input) }, admission: { caller: { owner: "o" } } };
  expect(approvalOf(run as never, "accept", "Land?").prompt).toBe(expected);
});
