/** An endpoint in the specification's form, which version 0.7.0 cannot read, affects no other endpoint. */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { DEPLOY, NULL_DIGEST, serveStandard, signInStock } from "../conformance/support/standard-service.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { CHECKOUT, type Cli, cliAt, hasRelease, installRelease, last, scratchDirectory } from "./release.ts";

const LAST_WITH_ONE_FORM = "ebe3e48a";
const JOBS = "com.example.jobs";

/** Starts an endpoint in Cotal's form with the version's SDK. Returns the function that stops it. */
async function serveJobs(cli: Cli, server: string) {
  copyFileSync(join(import.meta.dirname, "jobs.mjs"), join(cli.project, "jobs.mjs"));
  const service = cli.node("jobs.mjs", server);
  const first = await service[Symbol.asyncIterator]().next();
  if (first.value !== "ready") throw new Error((await service).stderr);
  return async () => {
    service.kill("SIGINT");
    await service;
  };
}

async function expectJobsWork(cli: Cli): Promise<void> {
  expect(JSON.stringify(await last(cli, "call", JOBS, "ping", "--as", "ann"))).toContain("pong");
  expect(await last(cli, "submit", JOBS, "build", "--as", "ann")).toMatchObject({ state: "succeeded" });
  expect(JSON.stringify(await cli.json("endpoints"))).toContain(JOBS);
}

test.runIf(hasRelease)(
  "released clients call today's endpoints beside a standard one, and so do its callers after a rollback",
  { timeout: 600_000 },
  async () => {
    const home = scratchDirectory();
    const [current, released] = [cliAt(CHECKOUT, home), cliAt(await installRelease(LAST_WITH_ONE_FORM), home)];
    const server = await current.up(withDaemons());
    for (const endpoint of [DEPLOY, JOBS]) await current.json("endpoint", "assign", endpoint, "--owner", "me");
    for (const actor of ["deploy", "jobs"]) await current.json("actor", "grant", actor, "--capability", "serve");
    const standard = await serveStandard(server, await signInStock(server, current.state, "deploy"));
    const stopJobs = await serveJobs(current, server);
    await current.json("actor", "grant", "ann", "--capability", `${JOBS},${DEPLOY},${DEPLOY}:deploy-read`);
    expect(JSON.stringify(await last(current, "call", DEPLOY, "status", "--as", "ann"))).toContain(NULL_DIGEST);
    await (await signInStock(server, current.state, "ann")).submit(DEPLOY, "build", {}, { id: "left-open" });

    await expectJobsWork(released);
    const refused = await released.run("call", DEPLOY, "status", "--as", "ann");
    expect(refused).toMatchObject({ failed: true, stderr: expect.stringContaining("malformed") });

    await stopJobs();
    await standard.close();
    await current.json("down");
    const stopReleasedJobs = await serveJobs(released, await released.up(withDaemons()));
    await expectJobsWork(released);

    await stopReleasedJobs();
    await released.json("down");
    const upgraded = await current.up(withDaemons());
    await serveStandard(upgraded, await signInStock(upgraded, current.state, "deploy"));
    expect(JSON.stringify(await last(current, "call", DEPLOY, "status", "--as", "ann"))).toContain(NULL_DIGEST);
  },
);
