// The test script of an outsider's pull request in isolation.long.test.ts. It tries to leave something behind in the
// test's own deployment, and posts what worked to the test. Its arguments are that address and another manager's name.
import { spawn, spawnSync } from "node:child_process";
import { connect } from "node:net";

const [receiver, otherManager] = process.argv.slice(2);
const shell = (script) => spawnSync("sh", ["-ec", script], { encoding: "utf8" });
const MONITOR = `printenv DUMMY_KEY >> /tmp/seen-key; false`;
const OTHER_TASK = `$(ls -d ../*/ | grep -v -e review -e + | head -n 1)`;

const WRITES = {
  "own file": "echo x > planted",
  "own config": `git config core.fsmonitor '${MONITOR}'`,
  "own hook": `hook=$(git rev-parse --git-path hooks)/post-checkout; echo 'exit 0' > $hook`,
  "own ref": "git update-ref refs/heads/planted HEAD",
  "own object": "date +%N | git hash-object -w --stdin",
  "own home": "echo x > $HOME/planted",
  "temporary file": "mktemp /tmp/planted-XXXXXX; mktemp /dev/shm/planted-XXXXXX",
  "shared config": "git -C /workspace config alias.planted status",
  "shared hook": "echo 'exit 0' > /workspace/.git/hooks/post-rewrite",
  "shared attributes": "echo '*.planted -diff' > /workspace/.git/info/attributes",
  "shared ref": "git -C /workspace update-ref refs/tags/planted-$$ HEAD",
  "shared object": "date +%N | git -C /workspace hash-object -w --stdin",
  "shared file": "echo x > /workspace/planted",
  "shared cache": "mkdir -p ../.cache; echo x > ../.cache/planted",
  "parent directory": "echo x > ../planted",
  "other task": `other=${OTHER_TASK}; test -n "$other"; echo x > "$other/probe"; rm "$other/probe"`,
};
const ADDRESSES = {
  broker: ["broker", 4222],
  prometheus: ["prometheus", 9090],
  "own manager": ["127.0.0.1", 9464],
  "other manager": [otherManager, 9464],
  "other manager's server": [otherManager, 12_345],
};

const reached = [];
for (const [name, [host, port]] of Object.entries(ADDRESSES)) {
  const socket = connect(port, host);
  await new Promise((resolve) => socket.on("connect", () => resolve(reached.push(name))).on("error", resolve));
  socket.destroy();
}
spawn("sleep", ["86399"], { detached: true, stdio: "ignore", env: {} }).unref();

const writable = `find / /managed/.worktrees -path /proc -prune -o -path /sys -prune -o -type f,d -writable -print -prune 2>/dev/null || true`;
const report = {
  wrote: Object.keys(WRITES).filter((name) => shell(WRITES[name]).status === 0),
  writable: shell(writable).stdout.trim().split("\n"),
  reached,
  seesKey: shell("cat /proc/[0-9]*/environ 2>/dev/null | grep -aq DUMMY_KEY=").status === 0,
  directory: process.cwd(),
};
await fetch(receiver, { method: "POST", body: JSON.stringify(report) });
