/**
 * `files`: how much memory each process gains at its peak while one actor uploads a file of 100 MB and another downloads
 * it. The broker is listed too, although it is not one of Cotal's daemons.
 */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { withDaemons } from "../../support/programs/cli.ts";
import { startUnauditedSpace } from "../../support/spaces/local-space.ts";
import { type Report, benchLine } from "../support/line.ts";
import { peakMiB, residentMiB } from "../support/resident.ts";

const MEGABYTES = 100;
const PROCESSES = ["delivery", "auth", "provisioner", "manager", "workflow", "broker"] as const;
/** Lets the daemons release what they used to start, which would otherwise hide their growth. */
const SETTLE_MS = 30_000;
const RESET_PEAK = "5";

async function* content(): AsyncGenerator<Uint8Array> {
  for (let count = 0; count < MEGABYTES; count += 1) yield randomBytes(1e6);
}

export async function files(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = cleanup.adopt(await startUnauditedSpace(withDaemons("manager", "workflow")), ({ stop }) => stop());
  const open = (actor: string) => space.sessions.own({ credentials: signedIn({ actor, state: space.state }) });
  const [alice, bob] = [await open("alice"), await open("bob")];
  await sleep(SETTLE_MS);
  const measured = PROCESSES.map((name) => {
    const pid = space.pid(name);
    writeFileSync(`/proc/${pid}/clear_refs`, RESET_PEAK);
    return { name, pid, before: residentMiB(pid) };
  });

  const part = await alice.files.upload(content(), { name: "large.bin", to: { kind: "dm", to: bob.me.id } });
  let received = 0;
  for await (const chunk of bob.files.download(part)) received += chunk.length;
  if (received !== MEGABYTES * 1e6) throw new Error(`received ${received} bytes`);

  for (const { name, pid, before } of measured) {
    const metric = { metric: `${name}_added`, unit: "MiB", ...(name !== "broker" && { aim: "< 64" }) };
    report(benchLine("files", metric, [peakMiB(pid) - before]), metric);
  }
}
