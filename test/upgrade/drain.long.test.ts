/** Draining, and a release that does not have it. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { matching } from "../support/programs/cli.ts";
import {
  CHECKOUT,
  POLL,
  SEVENTH_RELEASE,
  cliAt,
  hasRelease,
  installRelease,
  last,
  scratchDirectory,
} from "./release.ts";

test.runIf(hasRelease)(
  "its manager refuses a drain, and it runs on the data of an unfinished one",
  async () => {
    const home = scratchDirectory();
    const released = cliAt(await installRelease(SEVENTH_RELEASE), home, undefined, { COTAL_WITHOUT: "" });
    const current = cliAt(CHECKOUT, home, released.project, { COTAL_WITHOUT: "" });
    mkdirSync(join(released.project, ".cotal", "agents"), { recursive: true });
    writeFileSync(join(released.project, ".cotal", "agents", "helper.md"), "---\nagent: scripted\nrole: triage\n---\n");
    await released.up();
    await released.json("spawn", "helper");
    expect(await current.run("despawn", "helper", "--drain")).toMatchObject({
      exitCode: 1,
      stderr: matching(/upgrade/i),
    });
    expect(await current.json("ps")).toMatchObject([{ name: "helper", state: "idle" }]);
    await released.json("down");

    await current.up();
    const id = String((await last(current, "ask", "triage", "work 3600", "--thread", "t"))?.["id"]);
    await expect.poll(() => released.json("ps"), POLL).toMatchObject([{ state: "working" }]);
    const draining = current.run("despawn", "helper", "--drain", "1m");
    await expect.poll(() => released.json("ps"), POLL).toMatchObject([{ state: "stopping" }]);
    await current.json("down");

    await released.up();
    await expect.poll(() => released.json("ps"), POLL).toMatchObject([{ name: "helper", state: "working" }]);
    expect(await last(released, "task", "cancel", id)).toMatchObject({ state: "cancelled" });
    await released.json("despawn", "helper");
    await draining;
  },
  480_000,
);
