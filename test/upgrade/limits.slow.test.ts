/** An input just inside a limit that a release documented still works. Never shrink an input to make this test pass. */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { clientOf, issueToken, startAgent, startListener } from "../a2a/support.ts";
import { LEAD_CAPABILITIES } from "../agents/support/static-team.ts";
import { PLANNED_PERSONA } from "../support/agents/coding-agent.ts";
import { createRepository } from "../support/changes/repository.ts";
import { matching, withDaemons } from "../support/programs/cli.ts";
import { startLocalSpace } from "../support/spaces/local-space.ts";
import { startManagedSpace } from "../support/spaces/managed-space.ts";
import { A2A_LIMITS } from "./limits/a2a.ts";
import { brokenLimits, isDocumented } from "./limits/documented.ts";
import { KIB, doJsOf } from "./limits/inputs.ts";
import { PROGRAM_LIMITS, loadCode } from "./limits/programs.ts";
import { REQUEST_LIMITS } from "./limits/requests.ts";
import { expectPlanCompletes, leavePlanWaiting } from "./plan.ts";
import { CHECKOUT, cliAt, copyCheckout, hasRelease, replaceIn, scratchDirectory } from "./release.ts";
import { DAEMONS } from "./task-project.ts";

test.runIf(hasRelease)("each limit is in the manual of a release", () => {
  expect([...PROGRAM_LIMITS, ...REQUEST_LIMITS, ...A2A_LIMITS].filter((limit) => !isDocumented(limit))).toEqual([]);
});

test("the largest programs and files work", async () => {
  expect(await brokenLimits(PROGRAM_LIMITS, await loadCode(CHECKOUT.root))).toEqual([]);
});

test("the check finds a lowered limit, and built-in code that has grown into the user's room", async () => {
  const root = copyCheckout();
  replaceIn(root, "shared/workflows/language/limits.ts", "scopeDepth: 16", "scopeDepth: 15");
  appendFileSync(join(root, "workflows/do/prompts.ts"), `//${"x".repeat(300 * KIB)}`);
  expect(await brokenLimits(PROGRAM_LIMITS, await loadCode(root))).toEqual([
    matching(/^Together they may have 256 KiB: .*built-in files/),
    matching(/^Nested scopes/),
  ]);
});

test("the largest requests work", async () => {
  const space = await startManagedSpace({}, undefined, ["workflow"]);
  onTestFinished(() => space.stop());
  expect(await brokenLimits(REQUEST_LIMITS, space)).toEqual([]);
});

test("the largest A2A calls work", async () => {
  const space = await startLocalSpace(withDaemons());
  onTestFinished(() => space.stop());
  const token = await issueToken(space, "shop");
  await startAgent(space);
  await space.json("agent", "publish", "desk", "--role", "triage", "--caller", "shop", "--rate", "1000");
  const listener = await startListener(space.state);
  onTestFinished(async () => void (await listener.kill()));
  expect(await brokenLimits(A2A_LIMITS, clientOf(`${listener.url}/desk`, token))).toEqual([]);
});

test("a plan with a do.js of 256 KiB lands, although a credentials file allows only that much per message", async () => {
  const operator = cliAt(CHECKOUT, scratchDirectory());
  createRepository(operator.project, { ...PLANNED_PERSONA, "do.js": doJsOf(256 * KIB) });
  await operator.up("--auth", "static", DAEMONS);
  const file = join(operator.home, "lead.creds");
  await operator.json(
    "mint",
    "--owner",
    "acme",
    "--actor",
    "lead",
    "--subscribe",
    ">",
    ...LEAD_CAPABILITIES,
    "--out",
    file,
  );
  const lead = { ...operator, json: (...args: string[]) => operator.json(...args, "--creds", file) };
  await expectPlanCompletes(lead, await leavePlanWaiting(lead));
}, 400_000);
