/** A release that lacks `jsonSchema` never reports an answer that it has not checked. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { matching } from "../support/programs/cli.ts";
import { CHECKOUT, POLL, cliAt, hasRelease, installRelease, last, scratchDirectory } from "./release.ts";

/** Version 0.7.0. */
const LAST_WITHOUT_JSON_SCHEMA = "ebe3e48a";
const JSON_SCHEMA = '{"type":"object","properties":{"size":{"enum":["S","L"]}},"required":["size"]}';

test.runIf(hasRelease)(
  "it refuses a new request with a JSON Schema, and fails a stored one",
  async () => {
    const home = scratchDirectory();
    const released = cliAt(await installRelease(LAST_WITHOUT_JSON_SCHEMA), home, undefined, { COTAL_WITHOUT: "" });
    const current = cliAt(CHECKOUT, home, released.project, { COTAL_WITHOUT: "" });
    mkdirSync(join(released.project, ".cotal", "agents"), { recursive: true });
    writeFileSync(join(released.project, ".cotal", "agents", "helper.md"), "---\nagent: scripted\nrole: triage\n---\n");
    const ask = ["ask", "triage", "Which size?", "--json-schema", JSON_SCHEMA];
    await released.up();
    expect(await current.run(...ask)).toMatchObject({ exitCode: 1, stderr: matching(/too old/) });
    await released.json("down");

    await current.up();
    // The second waits in its thread, so the release itself sends it.
    const send = async () => String((await last(current, ...ask, "--thread", "t"))?.["id"]);
    const ids = [await send(), await send()];
    await current.json("down");

    await released.up();
    await released.json("spawn", "helper");
    for (const id of ids) {
      const status = async () => (await released.run("task", "status", id, "--json")).stdout;
      await expect.poll(status, POLL).toContain('"state":"failed"');
    }
    const plain = await last(released, "ask", "triage", "x", "--schema", '{"a":"number"}', "--wait");
    expect(plain).toMatchObject({ state: "answered" });
    await released.json("down");
  },
  480_000,
);
