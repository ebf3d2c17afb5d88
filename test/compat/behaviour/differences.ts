/**
 * Where this checkout behaves differently from what a release's tests or manual expect.
 *
 * Each difference edits the release's file, so that the rest of its test still runs. Write the edit so that it passes
 * only with today's behaviour. The test then fails if the difference no longer occurs.
 */
import { FIFTH_RELEASE, SIXTH_RELEASE } from "../release.ts";

export type Difference = {
  readonly releases: readonly string[];
  /** A pattern that matches one file in each of the releases. */
  readonly file: string;
  /** No other kind of difference is allowed: anything else breaks a program, so fix the product. */
  readonly kind: "text for people" | "corrected result" | "addition" | "internal";
  readonly reason: string;
  /** Pairs of the release's text and its replacement. */
  readonly edits: readonly (readonly [released: string, today: string])[];
};

const FIFTH = [FIFTH_RELEASE];
const BOTH = [FIFTH_RELEASE, SIXTH_RELEASE];

const DIGESTS = 'builtinContract("provisioner").clusterDigests';
const newProvisionerDigests = (count: number): Difference["edits"][number] => [
  `clusterDigests: ${DIGESTS}`,
  `clusterDigests: expect.toSatisfy((today) => ${DIGESTS}.filter((each) => !today.includes(each)).length === ${count})`,
];

const IN_CLI_TESTS: readonly Difference[] = [
  {
    releases: BOTH,
    file: "test/messaging/cli-delivery.*",
    kind: "addition",
    reason:
      "The delivery service has `unread` and new commands for files, requests and publications, and the test allows no others.",
    edits: [
      ['"frontier",', '"file-read", "file-usage", "file-write", "frontier",'],
      ['"proof",', '"proof", "publication-changes", "publication-key", "publication-remove", "publication-set",'],
      [
        '"roster",\n          "watch",',
        '"request", "request-cancel", "request-erase", "request-list", "request-of-task", "request-retry", "request-show", "request-status", "requests-waiting", "roster", "unread", "watch",',
      ],
    ],
  },
  {
    releases: FIFTH,
    file: "test/messaging/cli-delivery.*",
    kind: "addition",
    reason: "`cotal groups` has the new field `isFixed`, and the test allows no other fields.",
    edits: [['inForce: 1, state: "changed" }', 'inForce: 1, state: "changed", isFixed: false }']],
  },
  {
    releases: FIFTH,
    file: "test/endpoints/cli-endpoints.*",
    kind: "addition",
    reason:
      "`groups-set` has the new argument `automatic`, and `service-pass-on` and `inbox-replicas` are new, so three digests differ.",
    edits: [newProvisionerDigests(3)],
  },
  {
    releases: [SIXTH_RELEASE],
    file: "test/endpoints/cli-endpoints.*",
    kind: "addition",
    reason:
      "The provisioner has the new commands `service-pass-on` and `inbox-replicas`, and `endpoint-assign` has a new argument, so three of its digests differ.",
    edits: [newProvisionerDigests(3)],
  },
  {
    releases: BOTH,
    file: "test/endpoints/cli-endpoints.*",
    kind: "addition",
    reason: "`cotal describe` lists the provisioner's two new commands, and the test allows no others.",
    edits: [
      ["[...commands.keys()].toSorted()", '[...commands.keys(), "inbox-replicas", "service-pass-on"].toSorted()'],
    ],
  },
  {
    releases: BOTH,
    file: "test/spaces/cli-projects.*",
    kind: "internal",
    reason:
      "The test reads /proc for a sleeping run's agent. If the file takes over a minute, that agent is on standby, and has no process until its next turn.",
    edits: [["local.state], { cwd });", 'local.state], { cwd, env: { COTAL_MANAGER_STANDBY_SECONDS: "0" } });']],
  },
  {
    releases: FIFTH,
    file: "test/cli/faults.*",
    kind: "text for people",
    reason: "`up` returns before other spaces open, so `doctor` reports a broken one, instead of a warning of `up`.",
    edits: [
      [
        'expect(started.err).toContain("lab");',
        `expect(started.err).not.toContain("lab");
        await expect.poll(async () => (await space.run("doctor")).code, { timeout: 120_000 }).toBe(5);`,
      ],
    ],
  },
  {
    releases: FIFTH,
    file: "test/cli/mistakes.*",
    kind: "corrected result",
    reason: "A space whose streams are lost used to start empty and look healthy. It now waits for the operator.",
    edits: [
      ["stream CHAT_main is missing", "every stream of space main is missing"],
      ['includes("CHAT_main is missing")', 'includes("every stream of space main is missing")'],
      [
        'await lost.run("down");',
        `await lost.run("down");
        expect(await lost.json("space", "recreate-streams", "--all")).toMatchObject([{ created: expect.arrayContaining(["CHAT_main"]) }]);`,
      ],
    ],
  },
  {
    releases: FIFTH,
    file: "test/messaging/cli-late.*",
    kind: "corrected result",
    reason: "One deleted stream now counts as lost data, so only a new space meets the test's conflict.",
    edits: [
      [
        'await jsm.streams.delete("TASK_main");',
        `await jsm.streams.delete("TASK_main");
        expect((await space.run("doctor")).out).toContain("cotal space recreate-streams");
        for (const name of await jsm.streams.names().next()) await jsm.streams.delete(name);
        (await import("node:fs")).rmSync(space.state + "/spaces/main/provisioner/streams.json");`,
      ],
    ],
  },
  {
    releases: FIFTH,
    file: "test/cli/owner-me.*",
    kind: "text for people",
    reason: "A static space now has schedules, so the refusal of `--owner me` is about sign-in instead of workflows.",
    edits: [['toContain("auth mode user")', 'toContain("credential files instead of sign-in")']],
  },
  {
    releases: FIFTH,
    file: "test/identity/cli-login-provider.*",
    kind: "internal",
    reason: "The sign-in's lock is now a lock on one empty file, which stays, instead of a file for each holder.",
    edits: [
      ['name.startsWith("login.lock"))).toEqual([]);', 'name.startsWith("login.lock"))).toEqual(["login.lock"]);'],
    ],
  },
  {
    releases: FIFTH,
    file: "test/changes/review/cli-review.slow.test.ts",
    kind: "corrected result",
    reason: "A reviewer's test that does not build no longer dismisses its finding, which stays an opinion.",
    edits: [["[...FOUR_RESULTS, ", '[...FOUR_RESULTS.slice(0, 3), "Blocking opinion (its test does not build)", ']],
  },
  {
    releases: FIFTH,
    file: "test/changes/forge/cli-do-forge.long.test.ts",
    kind: "text for people",
    reason: "The comment on an issue gives the reason for the task's end as a quotation.",
    edits: [
      [
        'stringContaining("ended: a person declined the change")',
        "stringMatching(/ended[^]*> a person declined the change/)",
      ],
    ],
  },
];

const IN_MANUALS: readonly Difference[] = [
  {
    releases: FIFTH,
    file: "docs/tutorial.md",
    kind: "text for people",
    reason: "The evidence counts the changed lines that ran, instead of saying that the check read their file.",
    edits: [
      [
        "    Before the change: failed [1 passed, 1 failed]\n    No test file was added or edited.\n    The check …\n",
        "    1 of 1 changed line ran.\n    Before the change: failed [1 passed, 1 failed]\n    No test file was added or edited.\n",
      ],
    ],
  },
  {
    releases: FIFTH,
    file: "docs/tutorial.md",
    kind: "corrected result",
    reason:
      "No test runs the second task's line, so its check is `unconfirmed` instead of `passed`. The coder gets one more turn, in which the scripted agent writes a note to a third file.",
    edits: [
      [
        "  Tests: passed (npm test) [2 passed]\n    Before the change: passed",
        "  Tests: NOT CONFIRMED (npm test) [2 passed]: none of the changed lines ran\n    Before the change: passed",
      ],
      ["2 files changed, +2 -1", "3 files changed, +3 -1"],
    ],
  },
  {
    releases: [SIXTH_RELEASE],
    file: "docs/tutorial.md",
    kind: "corrected result",
    reason:
      "No test takes one branch of the second task's line, so the line ran only partly. The coder gets one more turn, in which the scripted agent writes a note to a third file.",
    edits: [
      [
        "1 of 1 changed line ran.\n    Before the change: passed",
        "0 of 1 changed line ran completely. Partly ran: cart.js:2\n    Before the change: passed",
      ],
      ["2 files changed, +2 -1", "3 files changed, +3 -1"],
    ],
  },
];

export const DIFFERENCES = [...IN_CLI_TESTS, ...IN_MANUALS];
