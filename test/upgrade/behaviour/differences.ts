/**
 * Where this checkout behaves differently from what a release's tests or manual expect.
 *
 * Each difference edits the release's file, so that the rest of its test still runs. Write the edit so that it passes
 * only with today's behaviour. The test then fails if the difference no longer occurs. An edit that only removes a race
 * from the release's test has the kind `internal`, and passes with either behaviour.
 */
import { EIGHTH_RELEASE, SEVENTH_RELEASE } from "../release.ts";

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

const SEVENTH = [SEVENTH_RELEASE];
const EIGHTH = [EIGHTH_RELEASE];
const BOTH = [SEVENTH_RELEASE, EIGHTH_RELEASE];

const DIGESTS = 'builtinContract("provisioner").clusterDigests';
const newProvisionerDigests = (count: number): Difference["edits"][number] => [
  `clusterDigests: ${DIGESTS}`,
  `clusterDigests: expect.toSatisfy((today) => ${DIGESTS}.filter((each) => !today.includes(each)).length === ${count})`,
];
const newProvisionerCommands = (...names: string[]): Difference["edits"][number] => [
  "[...commands.keys()].toSorted()",
  `[...commands.keys(), ...${JSON.stringify(names)}].toSorted()`,
];
const SINCE_EIGHTH = ["exact-mint", "service-host", "service-instance"];

const READ_STATUS = 'const [status] = await space.json("status");';

const IN_CLI_TESTS: readonly Difference[] = [
  {
    releases: BOTH,
    file: "test/cli/faults.*",
    kind: "internal",
    reason: "If killing the broker interrupts a renewal, that daemon is unhealthy until its next attempt.",
    edits: [[READ_STATUS, `await expect.poll(async () => (await space.run("status")).code).toBe(0);\n${READ_STATUS}`]],
  },
  {
    releases: SEVENTH,
    file: "test/checkpoints/cli-approvals.*",
    kind: "text for people",
    reason: "The error now speaks of giving an approval, where it spoke of approving a request.",
    edits: [["only be approved once", "only be given once"]],
  },
  {
    releases: SEVENTH,
    file: "test/messaging/cli-delivery.*",
    kind: "addition",
    reason:
      "The delivery service has new commands for requests, roles and publications, and the test allows no others.",
    edits: [
      [
        '"recipients",',
        '"publication-changes", "publication-key", "publication-remove", "publication-secret", "publication-set", "recipients",',
      ],
      [
        '"requests-waiting",',
        '"request-cancel", "request-erase", "request-list", "request-of-task", "request-retry", "request-show", "request-status", "requests-waiting", "role-limits", "role-limits-set", "role-text-set",',
      ],
    ],
  },
  {
    releases: EIGHTH,
    file: "test/messaging/cli-delivery.*",
    kind: "addition",
    reason: "The delivery service has two new commands for the operator, and the test allows no others.",
    edits: [
      ['"publication-set",', '"publication-secret", "publication-set",'],
      ['"role-limits-set",', '"role-limits-set", "role-text-set",'],
    ],
  },
  {
    releases: SEVENTH,
    file: "test/endpoints/cli-endpoints.*",
    kind: "addition",
    reason:
      "The provisioner has five new commands, and `endpoint-assign` has a new argument, so two of its digests differ. The test allows no other commands.",
    edits: [newProvisionerDigests(2), newProvisionerCommands("approval-erase", "pool-withdraw", ...SINCE_EIGHTH)],
  },
  {
    releases: EIGHTH,
    file: "test/endpoints/cli-endpoints.*",
    kind: "addition",
    reason: "The provisioner has three new commands in two new clusters, and the test allows no others.",
    edits: [
      [
        `clusterDigests: ${DIGESTS}`,
        `clusterDigests: expect.toSatisfy((today) => today.length === ${DIGESTS}.length + 2 && ${DIGESTS}.every((each) => today.includes(each)))`,
      ],
      newProvisionerCommands(...SINCE_EIGHTH),
    ],
  },
];

const IN_MANUALS: readonly Difference[] = [
  {
    releases: BOTH,
    file: "docs/tutorial.md",
    kind: "internal",
    reason: "Node 20's `node --test` also searches `.git`, and fails if the task's worktree is removed meanwhile.",
    edits: [["%B\nnpm test", "%B\nwhile ls .git/worktrees/* >/dev/null 2>&1; do sleep 0.1; done\nnpm test"]],
  },
  {
    releases: SEVENTH,
    file: "docs/guides/messaging.md",
    kind: "internal",
    reason: "On a slow machine, a post has been redelivered by then, which widens this column of `cotal pending`.",
    edits: [["unacknowledged  oldest", "unacknowledged  …  oldest"]],
  },
  {
    releases: SEVENTH,
    file: "docs/guides/publish-a2a.md",
    kind: "text for people",
    reason: "`cotal agent publish` prints the complete address.",
    edits: [["Published the role triage at /a2a/support.", "Published the role triage at http://…/a2a/support."]],
  },
  {
    releases: SEVENTH,
    file: "test/docs/support-triage.*",
    kind: "text for people",
    reason:
      "The package now has another support example. A user's program is a copy of the release's, so the test runs that one.",
    edits: [
      ["await shell(demo)", 'await shell(demo.replace("node_modules/cotal", join(import.meta.dirname, "../..")))'],
    ],
  },
];

export const DIFFERENCES = [...IN_CLI_TESTS, ...IN_MANUALS];
