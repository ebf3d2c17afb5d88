// Runs each shell command of a JSON file, writes which of them succeeded to `probed.json`, and with `stay` keeps running.
import { spawnSync } from "node:child_process";
import { readFileSync, renameSync, writeFileSync } from "node:fs";

const [file, stay] = process.argv.slice(2);
const probes = Object.entries(JSON.parse(readFileSync(file, "utf8")));
const results = probes.map(([name, command]) => [
  name,
  spawnSync("sh", ["-c", command], { stdio: "ignore" }).status === 0,
]);
writeFileSync("probed.tmp", JSON.stringify(Object.fromEntries(results)));
renameSync("probed.tmp", "probed.json");
if (stay !== undefined) process.stdin.resume();
