/** Copying files that are in use, and deleting old backups. */
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { describe, expect, test } from "vitest";
import { Mirror } from "../../../cli/deployment/backup/live/mirror.ts";
import { pruneBackups } from "../../../cli/deployment/backup/live/prune.ts";
import { checkoutWith } from "../support.ts";

const shell = (cwd: string, script: string): string => execFileSync("sh", ["-ec", script], { cwd, encoding: "latin1" });
const LISTING = "find . ! -type p -printf '%p %y %m %U %n %Ts %l\\n' | sort; find . -type f -exec cksum {} + | sort";
const COMMIT = "git add .; git -c user.name=a -c user.email=a@example.com commit -qm change";

describe.skipIf(process.platform !== "linux")("a mirror", () => {
  const folders = () => [checkoutWith().root, checkoutWith().root] as const;

  test("follows every kind of change, and no link", async () => {
    const [source, copy] = folders();
    const outside = checkoutWith({ secret: "private" }).root;
    const mirror = new Mirror(source, copy);
    const changes = [
      `mkdir -p a/b c; echo 1 >a/b/f; echo 2 >c/g; ln c/g h; ln -s ${outside} link; mkfifo pipe; echo 3 >"$(printf '\\377')"`,
      `echo 4 >h; chmod 2750 c; mv a moved; ln -s ${outside} a; rm link; mkdir link; echo 5 >link/new`,
      "rm -r a c; mv moved a; seq 400000 >c; chmod 755 c; touch -d 2001-01-01 h",
    ];
    for (const change of changes) {
      shell(source, change);
      await expect.poll(() => mirror.settle()).toEqual([]);
      expect(shell(copy, LISTING)).toBe(shell(source, LISTING));
    }
    expect(fs.readdirSync(outside)).toEqual(["secret"]);
  });

  test("has a usable repository although Git commits and repacks during every pass, and says so", () => {
    const [source, copy] = folders();
    shell(source, `git init -q; echo 0 >yarn.lock; ${COMMIT}; touch .git/config.lock`);
    const mirror = new Mirror(source, copy, (path) => {
      if (path === "/.git/refs/heads") shell(source, `echo more >>yarn.lock; ${COMMIT}; git repack -adq`);
      return false;
    });
    expect(mirror.settle()).toContain("/yarn.lock");
    expect(shell(copy, "git fsck; git config a.b c; git rev-parse HEAD")).toBe(shell(source, "git rev-parse HEAD"));
  });
});

test("pruning keeps the newest complete backups, and whatever it did not name", () => {
  const day = (n: number) => `cotal-scheduled-2027010${n}T031700Z`;
  const others = ["20270101T000000Z", `${day(1)}-keep`, "lab-scheduled-20270101T031700Z"];
  const complete = [...others, day(1), day(2), day(3), day(5)].map((name) => [`${name}/deployment.json`, "{}"]);
  const { root } = checkoutWith({ ...Object.fromEntries(complete), [`${day(4)}/spaces.tar`]: "interrupted" });

  expect(pruneBackups(root, day(5), 3)).toEqual([day(1), day(4)]);
  // The clock has been set back.
  pruneBackups(root, day(2), 1);
  expect(fs.readdirSync(root).toSorted()).toEqual([...others, day(2)].toSorted());
});

test("the program that runs from the checkout needs no package", () => {
  const folder = "cli/deployment/backup/live";
  const imports = fs
    .readdirSync(folder)
    .flatMap((name) => fs.readFileSync(`${folder}/${name}`, "utf8").match(/from ".*"/g));
  expect(imports).toContain('from "./mirror.ts"');
  expect(imports.filter((text) => !/"(?:node:|\.\/)/.test(text ?? ""))).toEqual([]);
});
