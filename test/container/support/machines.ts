/**
 * Further machines for a Compose project: each is a Docker engine and an SSH server in namespaces of its own. A switch
 * joins them to this host, which is the first machine. It needs root.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { retry } from "../../../shared/core/async/retry.ts";

/** From the range that is reserved for tests of networks. */
export const SUBNET = "198.18.77";
export const canStartMachines = process.getuid?.() === 0 && process.env["SSHD_BIN"] !== undefined;

const ip = (pid: number | undefined, ...commands: string[]) =>
  execa("nsenter", ["--target", String(pid), "--net", "ip", "-batch", "-"], { input: `${commands.join("\n")}\n` });

/** Returns the `PATH` with an `ssh` that has the machines' key. */
async function prepareSsh(folder: string): Promise<string> {
  const key = join(folder, "key");
  await execa("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
  const server = [`HostKey ${key}`, `AuthorizedKeysFile ${key}.pub`, "StrictModes no", "PidFile none"];
  writeFileSync(join(folder, "sshd_config"), [...server, `SetEnv PATH=${process.env["PATH"]}`].join("\n"));
  const client = [`IdentityFile ${key}`, "StrictHostKeyChecking no", "UserKnownHostsFile /dev/null", "LogLevel ERROR"];
  // The default key exchange takes ten times the CPU.
  writeFileSync(join(folder, "ssh_config"), [...client, "KexAlgorithms curve25519-sha256"].join("\n"));
  writeFileSync(join(folder, "ssh"), `#!/bin/sh\nexec /usr/bin/ssh -F ${folder}/ssh_config "$@"\n`, { mode: 0o755 });
  return `${folder}:${process.env["PATH"]}`;
}

export async function createMachines() {
  const folder = mkdtempSync(join(tmpdir(), "cotal-machines-"));
  const path = await prepareSsh(folder);
  const stops: (() => Promise<unknown>)[] = [];
  const hold = async (...command: string[]) => {
    const child = spawn("unshare", ["--net", ...command], { stdio: ["pipe", "pipe", "inherit"] });
    const exited = once(child, "exit");
    const stop = () => (child.stdin.end(), exited);
    stops.push(stop);
    await once(child.stdout, "data");
    return { child, stop };
  };
  const { child: hub } = await hold("sh", "-c", "echo started; exec cat");
  await ip(hub.pid, "link add switch type bridge", "link set switch up");
  const plugIn = async (pid: number | undefined, n: number) => {
    await ip(
      hub.pid,
      `link add port${n} type veth peer name cotal0 netns ${pid}`,
      `link set port${n} master switch up`,
    );
    await ip(pid, `address add ${SUBNET}.${n}/24 dev cotal0`, "link set cotal0 up");
  };
  await plugIn(process.pid, 1);
  return {
    path,
    /** Starts the machine with the address `SUBNET.n`. Returns a function that cuts its power. */
    start: async (n: number) => {
      const script = [join(import.meta.dirname, "scripts/machine.sh"), join(folder, String(n)), folder];
      const { child, stop } = await hold("--pid", "--fork", "--mount-proc", "sh", ...script);
      await ip(child.pid, "link set lo up");
      await plugIn(child.pid, n);
      child.stdin.write("\n");
      const askEngine = () => execa("docker", ["--host", `ssh://${SUBNET}.${n}`, "version"], { env: { PATH: path } });
      await retry({ retryIf: () => true, delay: 1000, timeoutMs: 120_000 }, askEngine);
      // The link goes first, so that no peer sees a connection close.
      return () => ip(hub.pid, `link delete port${n}`).then(stop);
    },
    stop: async () => {
      await Promise.all(stops.map((stop) => stop()));
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
