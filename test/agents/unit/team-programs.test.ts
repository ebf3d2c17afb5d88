/** The copies of agents' programs that `cotal team up` makes for the manager of a Compose application. */
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { placePersonas, removeUnusedCopies } from "../../../cli/agents/team/programs.ts";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";

const target = { state: "/none", space: "main" };
let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "cotal-programs-"));
  vi.stubEnv("COTAL_TEAM_FILES", join(root, "volume"));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

function save(file: string, text = "") {
  const path = join(root, "repository", file);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}
function place(agent: object) {
  const file = save(
    "cotal.yaml",
    JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", name: "shop", agents: { one: agent } }),
  );
  return placePersonas(target, file, readTeamFile(file))[0];
}

test("a copy is readable by every agent, and has neither secrets nor Cotal's checkout", () => {
  for (const file of ["main.js", ".env", ".env.local", "agents.env", ".git/config", "cotal/deploy/application.yml"])
    save(file);
  const { cwd } = place({ agent: "program", command: ["node", "main.js"] });
  expect(readdirSync(cwd).toSorted()).toEqual(["cotal.yaml", "main.js"]);
  expect(statSync(join(cwd, "main.js")).mode & 0o777).toBe(0o644);
});

test("a change to any file gives a new copy, and the earlier one stays until it is unused", () => {
  const agent = { agent: "program", command: ["npm", "start"], cwd: "lead" };
  save("lead/lib/words.js", "1");
  const first = place(agent);
  save("README.md", "Not part of the program.");
  expect(place(agent)).toEqual(first);
  save("lead/lib/words.js", "2");
  const second = place(agent);
  expect([first, second].map(({ cwd }) => readFileSync(join(cwd, "lib/words.js"), "utf8"))).toEqual(["1", "2"]);
  removeUnusedCopies(target, "shop", [second]);
  expect(readdirSync(dirname(second.cwd)).map((name) => join(dirname(second.cwd), name))).toEqual([second.cwd]);
});

test("a team that starts without a program leaves room for one that agents can reach", () => {
  place({ agent: "scripted" });
  writePrivate(join(root, "volume/main/personas/one.md"), "");
  expect(statSync(join(root, "volume/main")).mode & 0o777).toBe(0o755);
});

test("any other agent works in the manager's workspace", () => {
  save("docs/index.md");
  expect(place({ agent: "claude", cwd: "docs" }).cwd).toBe("docs");
  expect(place({ agent: "acp", command: ["installed-agent"] }).cwd).toBeUndefined();
});
