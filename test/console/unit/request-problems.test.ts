/** How the console gets the problems of requests, and in which order it lists requests. */
import { expect, test } from "vitest";
import { REQUEST_PROBLEMS } from "../../../console/server/api/request-problems.ts";
import { parentsFirst } from "../../../console/web/request-admin/order.ts";

const healthWith = (kind: string, problems: string[], withProblems = 0) => {
  const results = { count: 20, failed: 20 };
  const figures = { waiting: 1, working: 0, oldestWaitingMs: 0, deciding: results, latest: results, perMinute: 1 };
  return {
    subjects: [{ kind, name: "triage", problems, ...figures, costs: [] }],
    omitted: { subjects: 9, withProblems },
  };
};
const problemsOf = (login: object) => REQUEST_PROBLEMS.requestProblems(login, {});
const answering = (answer: object, actsAsOperator = true) => ({
  operator: async () => ({ messages: [], ...answer }),
  actsAsOperator,
});

test("each problem is listed, also one that this version does not know", async () => {
  const { concerns } = await problemsOf(answering({ health: healthWith("role", ["stuck", "constructor"]) }));
  expect(concerns).toMatchObject([
    { name: "Role triage", state: "stuck", path: "/requests?role=triage&state=waiting%2Cworking" },
    { name: "Role triage", state: "constructor", path: "/requests?role=triage" },
  ]);
});

test("what could not be checked or listed is a gap", async () => {
  expect(await problemsOf(answering({ messages: ["it is down"] }))).toEqual({ concerns: [], gaps: ["it is down"] });
  const { gaps } = await problemsOf(answering({ health: healthWith("publication", ["failing"], 3) }));
  expect(gaps).toEqual([expect.stringContaining("3 more")]);
});

test("a console that cannot list requests, as with an https address, links to Health", async () => {
  const { concerns } = await problemsOf(answering({ health: healthWith("publication", ["failing"]) }, false));
  expect(concerns).toMatchObject([{ name: "Publication triage", state: "failing", path: "/health" }]);
});

test("a family is listed where its latest change is, and a child without its parent stays", () => {
  const page = [
    { id: "grandchild", parent: "first", createdAt: 5 },
    { id: "other", createdAt: 4 },
    { id: "second", parent: "root", createdAt: 3 },
    { id: "orphan", parent: "elsewhere", createdAt: 6 },
    { id: "first", parent: "root", createdAt: 2 },
    { id: "root", createdAt: 1 },
  ];
  expect(parentsFirst(page).map(({ request, depth }) => `${depth} ${request.id}`)).toEqual([
    "0 root",
    "1 first",
    "2 grandchild",
    "1 second",
    "0 other",
    "0 orphan",
  ]);
});
