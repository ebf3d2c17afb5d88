/** Going back to 0.8.0 stops unattended services and nothing else, and they work again after the next upgrade. */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { findUses } from "../../cli/deployment/release/check-data.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { CHECKOUT, EIGHTH_RELEASE, cliAt, hasRelease, installRelease, scratchDirectory } from "./release.ts";

const [NOTES, ALONE] = ["com.example.notes", "com.example.alone"];

describe.runIf(hasRelease)("unattended services", () => {
  test("0.8.0 runs on their data, and only they stop", { timeout: 600_000 }, async () => {
    const home = scratchDirectory();
    const settings = { COTAL_AUTH_SERVICE_ENDPOINTS: "true" };
    const [now, old] = [CHECKOUT, await installRelease(EIGHTH_RELEASE)].map((version) =>
      cliAt(version, home, undefined, settings),
    );
    const port = String(await freePort());
    const server = `127.0.0.1:${port}`;
    const up = (cli) => cli.json("up", "--detach", "--port", port, withDaemons());
    onTestFinished(async () => void (await now.run("down")), 60_000);
    copyFileSync(join(import.meta.dirname, "service.mjs"), join(now.project, "service.mjs"));
    /** Returns the process once it serves, and how many approvals that took. */
    const serve = async (...args) => {
      const child = now.node("service.mjs", server, ...args);
      let approvals = 0;
      const lines = child[Symbol.asyncIterator]();
      for (let line = await lines.next(); line.value !== "ready"; line = await lines.next()) {
        if (line.done === true) throw new Error((await child).stderr);
        await now.json("approve", line.value);
        approvals += 1;
      }
      return { child, approvals };
    };
    const answers = async (cli, endpoint) => (await cli.run("call", endpoint, "write", "--as", "cli")).exitCode === 0;

    await up(now);
    for (const endpoint of [NOTES, ALONE]) await now.json("endpoint", "assign", endpoint, "--owner", "me");
    await serve();
    const { child } = await serve("--unattended");
    for (const endpoint of [NOTES, ALONE]) await now.json("service", "allow", endpoint, "cli");
    expect([await answers(now, NOTES), await answers(now, ALONE)]).toEqual([true, true]);
    expect(await findUses({ state: now.state, server, space: "main" }, ["unattended-services"])).toEqual([
      expect.stringContaining(`${ALONE} (default) would stop`),
    ]);

    await now.json("down");
    await up(old);
    expect((await child).stderr).toContain("this space does not run unattended services");
    await expect.poll(() => answers(old, NOTES), { timeout: 120_000 }).toBe(true);
    expect(await old.json("service", "list")).toMatchObject([
      { endpoint: NOTES, state: "ready" },
      { endpoint: ALONE, down: true },
    ]);
    expect(await old.run("doctor")).toMatchObject({ exitCode: 0 });
    await old.json("backup", "main", join(home, "backup"));

    await old.json("down");
    await up(now);
    expect((await now.run("doctor")).stderr).toContain(`the unattended service ${ALONE} does not answer`);
    expect((await serve("--unattended")).approvals).toBe(0);
    expect(await answers(now, ALONE)).toBe(true);
  });
});
