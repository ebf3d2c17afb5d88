/** A deployment of 0.8.0 upgrades, gets an unattended service and an MCP publication, and goes back. Needs nats.py. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { clientOf, messageOf, serveAgent, tokenIn } from "../../a2a/support.ts";
import { EIGHTH_RELEASE, extractRelease, hasRelease } from "../../upgrade/release.ts";
import { agentsOf } from "../support/agents.ts";
import { composeProject } from "../support/compose.ts";
import { pythonService, sdkService, startApproved } from "../support/unattended.ts";
import { commitAll, commitThisVersion } from "../support/versions.ts";

const PUBLISH = ["agent", "publish", "support", "--role", "triage", "--caller", "editor"];

test(
  "deploy/rollback names both and refuses, and with --force only the unattended service stops",
  { timeout: 3_000_000, skip: !hasRelease },
  async () => {
    const root = await extractRelease(EIGHTH_RELEASE);
    commitAll(root);
    const settings = { COTAL_IMAGE: "cotal:test-rollback-features", COTAL_AUTH_SERVICE_ENDPOINTS: "true" };
    const project = await composeProject({ root, settings });
    const agents = agentsOf(() => project);
    onTestFinished(() => agents.closeAll().then(project.down), 300_000);
    const images = async () => Object.fromEntries((await project.containers()).map(({ Name, Image }) => [Name, Image]));
    await project.shell("docker compose up -d --build --wait");
    const oldImages = await images();
    commitThisVersion(root);
    await project.shell("deploy/upgrade --no-backup; deploy/desk");
    const newImages = await images();
    expect(newImages).not.toEqual(oldImages);

    const [unattended, signedIn] = [await pythonService(project, root), await sdkService(project, root, "signed-in")];
    const [python] = await Promise.all(
      [unattended, signedIn].map(async (service) => {
        const running = await startApproved(project, service);
        onTestFinished(async () => void (await running.stop()));
        return running;
      }),
    );
    await project.json("actor", "grant", "helper", "--role", "triage");
    serveAgent(await agents.as("helper", "triage"));
    const secretFile = join(project.state, "editor.secret");
    await project.json("actor", "secret", "editor", "--a2a-only", "--out", secretFile);
    const [{ url }] = await project.json(...PUBLISH, "--mcp");

    const refusal = await project.shell("deploy/rollback --yes 2>&1", 1);

    expect
      .soft(refusal.match(/Space main: .*/g))
      .toEqual([
        expect.stringContaining("support is published over MCP"),
        expect.stringContaining(`The unattended service ${unattended.endpoint} (default) would stop`),
      ]);
    expect.soft(refusal).toContain("nothing was changed");
    expect(await images()).toEqual(newImages);
    expect([await unattended.answers(), await signedIn.answers()]).toEqual([true, true]);

    // As the refusal advises.
    await project.json(...PUBLISH);
    expect(await project.shell("deploy/rollback --yes --force")).toContain("The previous version runs again.");

    expect.soft(await images()).toEqual(oldImages);
    expect.soft(await python.ended).toContain("does not run unattended services");
    await expect(unattended.answers()).rejects.toThrow(`the call to ${unattended.endpoint} failed`);
    expect(await signedIn.answers()).toBe(true);
    const editor = clientOf(String(url), tokenIn(readFileSync(secretFile, "utf8")));
    expect(await editor.send(messageOf("hello"))).toMatchObject({ artifacts: [{ parts: [{ text: "hello;" }] }] });
  },
);
