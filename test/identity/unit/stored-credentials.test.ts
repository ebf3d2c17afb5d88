/** The next writer removes temporary files left by a killed command. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withLoginLock } from "../../../shared/local/sign-in/login-lock.ts";
import { writeLogin } from "../../../shared/local/sign-in/login-file.ts";
import { withCredentialLock } from "../../../shared/local/sign-in/stored-credentials.ts";

const TMP = ".0123456789ab.tmp";
const OWN = join("spaces", "main");

function place(): { readonly state: string; readonly space: string } {
  const state = mkdtempSync(join(tmpdir(), "cotal-keeping-"));
  onTestFinished(() => rmSync(state, { recursive: true, force: true }));
  return { state, space: "main" };
}

function plant(state: string, ...names: readonly string[]): readonly string[] {
  for (const name of names) {
    mkdirSync(dirname(join(state, OWN, name)), { recursive: true });
    writeFileSync(join(state, OWN, name), "half");
  }
  return names.map((name) => join(OWN, name)).toSorted();
}

const below = (state: string): readonly string[] =>
  readdirSync(state, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".tmp"))
    .toSorted();

const COMMANDS = ["login.json", "agents/alice.creds", "agents/bob.uid", "agents/pending/00ff.nk"].map(
  (name) => name + TMP,
);
/** Files belonging to the trust program, a daemon and the user. */
const OTHERS = [`sentinel.jwt${TMP}`, `auth/bearer.jwk${TMP}`, "agents/mine.tmp"];

test("A.05 saving a login removes only the CLI's leftover temporary files", async () => {
  const at = place();
  plant(at.state, ...COMMANDS);
  const others = plant(at.state, ...OTHERS);
  await withLoginLock(at, async () => writeLogin(at, { v: 1, kind: "dev" }));
  expect(below(at.state)).toEqual(others);
});

test("A.05 cleanup waits for an active writer and reports a timeout", () => {
  const at = place();
  withCredentialLock(at, () => {
    const half = plant(at.state, ...COMMANDS);
    expect(() => withCredentialLock(at, () => undefined, 0)).toThrow(/another command to finish writing/);
    expect(below(at.state)).toEqual(half);
  });
  expect(withCredentialLock(at, () => "written")).toBe("written");
  expect(below(at.state)).toEqual([]);
});
