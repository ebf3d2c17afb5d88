/** A disk that is full for a while, under `cotal up` and with the health checks of Compose and Helm. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { execa } from "execa";
import { describe, expect, onTestFinished, test } from "vitest";
import { findBroker } from "../../launcher/broker/binary.ts";
import { retry } from "../../shared/core/async/retry.ts";
import { TIMINGS, timingsEnv } from "../../shared/core/async/timings.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { canCreateSmallDisk, createSmallDisk } from "../support/faults/small-disk.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { programFile } from "../support/programs/programs.ts";
import { createFixture } from "../support/spaces/fixture.ts";
import { personaText, sigkill } from "../support/spaces/managed-space.ts";
import { until } from "../support/until.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const IS_CI = process.env["CI"] === "true";
const LONG_TEXT = "text ".repeat(4000);

async function setUp() {
  const fixture = createFixture();
  onTestFinished(fixture.stop);
  return { ...fixture, disk: await createSmallDisk(fixture), port: await freePort() };
}

describe.runIf(IS_CI || canCreateSmallDisk())("after a full disk", () => {
  test("a local space recovers by itself, and status and doctor name the fault meanwhile", async () => {
    const { root, defer, disk, port } = await setUp();
    const personas = join(root, "personas");
    mkdirSync(personas);
    writeFileSync(join(personas, "desk.md"), personaText("agent: scripted", "role: desk", "conversations: per-thread"));
    const env = {
      PATH: process.env["PATH"],
      HOME: root,
      NATS_SERVER_BIN: findBroker(process.env).path,
      COTAL_STATE: join(disk.path, "state"),
      COTAL_NOTIFY_DESKTOP: "off",
      ...timingsEnv(process.env),
    };
    const cotal = (...args: string[]) =>
      execa(...disk.inside(process.execPath, programFile("cli/main"), ...args), {
        env,
        extendEnv: false,
        reject: false,
        all: true,
      });
    const ask = (text: string) => cotal("ask", "desk", text, "--wait", "--timeout", "2m");
    defer(() => cotal("down"));
    await cotal("up", "--detach", "--port", String(port), "--personas", personas, withDaemons("manager"));
    await cotal("spawn", "desk");
    expect(await ask("before")).toMatchObject({ exitCode: 0 });
    await cotal("send", "general", "confirmed");

    await disk.fill();
    expect(await cotal("send", "general", LONG_TEXT)).toMatchObject({ failed: true });
    expect(await cotal("ask", "desk", LONG_TEXT)).toMatchObject({ failed: true });
    // The launcher cannot record that it has restarted this daemon.
    const { parts } = JSON.parse((await cotal("status", "--json")).stdout);
    sigkill(parts.find(({ name }) => name === "delivery").pid);
    // Every lease runs out.
    await sleep(2 * TIMINGS.leaseTtlMs);
    await disk.fill();
    const [status, doctor] = await Promise.all([cotal("status"), cotal("doctor")]);
    expect(status).toMatchObject({ exitCode: 1, stdout: expect.stringMatching(/broker +failing[^]*disk .* is full/) });
    expect(doctor).toMatchObject({ failed: true, all: expect.stringMatching(/disk .* is full/) });

    disk.free();
    await until("the space is healthy", async () => {
      const { failed, all } = await cotal("status");
      return !failed || all;
    });
    expect(await ask("after")).toMatchObject({ exitCode: 0 });
    expect(await cotal("send", "general", LONG_TEXT)).toMatchObject({ exitCode: 0 });
    expect((await cotal("history", "general")).stdout).toContain("confirmed");
  });

  test.runIf(IS_CI || spawnSync("busybox").status === 0)(
    "the checks of Compose and Helm restart a broker that has had a failed write, once there is space",
    async () => {
      const { root, defer, disk, port } = await setUp();
      const monitor = await freePort();
      const options = ["-a", "127.0.0.1", "-p", String(port), "-m", String(monitor), "-js", "-sd", disk.path];
      const broker = execa(...disk.inside(findBroker(process.env).path, ...options), { reject: false });
      defer(() => broker.kill("SIGKILL"));
      const nc = await retry({ retryIf: () => true, delay: 50, timeoutMs: 60_000 }, () =>
        connect({ port, reconnect: false }),
      );
      defer(() => nc.close());
      const manager = await jetstreamManager(nc);
      await manager.streams.add({ name: "S", subjects: ["s"] });
      const write = () => manager.jetstream().publish("s", LONG_TEXT);
      /** Runs a script with the containers' shell and tools. This broker has no peers, and is not process 1. */
      const run = (file: string) => {
        const script = readFileSync(join(ROOT, "deploy", file), "utf8")
          .replaceAll("8222", String(monitor))
          .replaceAll("/data", disk.path)
          .replaceAll("/status", join(root, "none"))
          .replace("[1-9]", "0")
          .replace("kill 1", "echo restart");
        return execa(...disk.inside("busybox", "sh", "-c", script, file, `http://127.0.0.1:${monitor}`), {
          reject: false,
        });
      };
      const checks = async () => {
        const [compose, helm] = await Promise.all([run("broker-health.sh"), run("helm/cotal/files/live.sh")]);
        return { isHealthy: !compose.failed, composeRestarts: compose.stdout === "restart", helmRestarts: helm.failed };
      };
      await write();
      expect(await checks()).toEqual({ isHealthy: true, composeRestarts: false, helmRestarts: false });

      await disk.fill();
      await expect(write()).rejects.toThrow(/timeout|no space left|write error/);
      expect(await checks()).toEqual({ isHealthy: false, composeRestarts: false, helmRestarts: false });

      disk.free();
      await expect(write()).rejects.toThrow(/timeout|no space left|write error/);
      expect(await checks()).toEqual({ isHealthy: false, composeRestarts: true, helmRestarts: true });
    },
  );
});
