/** The rules of a Compose deployment's manager, loaded by nftables into a network namespace whose only neighbour is a server. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { execa } from "execa";
import { describe, expect, onTestFinished, test } from "vitest";

const PROGRAM = join(import.meta.dirname, "../../launcher/container/task-firewall.ts");
/** The server has all these addresses. The first is on the manager's own network. */
const ADDRESSES = { neighbour: "198.51.100.2", private: "10.9.0.5", linkLocal: "169.254.7.7", public: "203.0.113.5" };
const SERVER = 'net.createServer((socket) => socket.end()).listen(8080, () => console.log("listening"))';
const CLIENT = `const reach = (host) => events.once(net.connect(8080, host).resume(), "connect").then(() => host, () => "");
  Promise.all(process.argv.slice(1).map(reach)).then((hosts) => console.log(hosts.join(" ")));`;
const [TASK_USER, OWN_CLONE, UNTRUSTED_CLONE] = [21_000, 26_999, 27_000];

async function holdNamespace(...command: string[]) {
  const child = spawn("unshare", ["--net", ...command], { stdio: ["pipe", "pipe", "inherit"] });
  onTestFinished(() => void child.kill());
  await once(child.stdout, "data");
  const run = (args: string[], options = {}) => execa("nsenter", [`--target=${child.pid}`, "--net", ...args], options);
  return { pid: child.pid, run, ip: (...lines: string[]) => run(["ip", "-batch", "-"], { input: lines.join("\n") }) };
}

/** Returns a function that lists the addresses which a task's process with a group reaches. */
async function startManager(env: Record<string, string> = {}) {
  const manager = await holdNamespace("sh", "-c", "echo; exec cat");
  const server = await holdNamespace(process.execPath, "-e", SERVER);
  await manager.ip(
    `link add name eth0 type veth peer name eth0 netns ${server.pid}`,
    "address add 198.51.100.1/24 dev eth0",
    "link set eth0 up",
    "link set lo up",
    `route add default via ${ADDRESSES.neighbour}`,
  );
  await server.ip(
    ...Object.values(ADDRESSES).map((address) => `address add ${address}/24 dev eth0`),
    "link set eth0 up",
  );
  const { stdout: rules } = await manager.run([process.execPath, PROGRAM], { env });
  await manager.run(["/usr/sbin/nft", "--file", "-"], { input: `${rules}\n` });
  return async (group: number): Promise<string[]> => {
    const user = ["setpriv", `--reuid=${TASK_USER}`, `--regid=${group}`, "--clear-groups"];
    const { stdout } = await manager.run([...user, process.execPath, "-e", CLIENT, ...Object.values(ADDRESSES)], {
      cwd: "/",
    });
    return Object.keys(ADDRESSES).filter((name) => stdout.split(" ").includes(ADDRESSES[name]));
  };
}

describe.runIf(process.getuid?.() === 0)("under Compose", () => {
  test("someone else's code reaches only public addresses, and your own task reaches all", async () => {
    const reachedBy = await startManager();

    expect(await reachedBy(UNTRUSTED_CLONE)).toEqual(["public"]);
    expect(await reachedBy(OWN_CLONE)).toEqual(Object.keys(ADDRESSES));
  });

  test("someone else's code also reaches the networks that the operator lists", async () => {
    const reachedBy = await startManager({ COTAL_MANAGER_UNTRUSTED_NETWORKS: "10.9.0.0/16, fd00::1" });

    expect(await reachedBy(UNTRUSTED_CLONE)).toEqual(["private", "public"]);
  });

  test("a value that is no address does not become part of the rules", async () => {
    await expect(startManager({ COTAL_MANAGER_UNTRUSTED_NETWORKS: "0.0.0.0/0 accept" })).rejects.toThrow(
      "expected addresses such as",
    );
  });
});
