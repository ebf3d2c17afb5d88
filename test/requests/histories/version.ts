/** Builds a copy of this checkout, with limits so low that a short history passes them. */
import { cpSync, existsSync, globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { CHECKOUT, scratchDirectory } from "../../upgrade/release.ts";
import { bundledChild } from "../../support/programs/bundled-child.ts";

export type HistoryVersion = Awaited<ReturnType<typeof buildVersion>>;

export const OPEN_PER_THREAD = 8;
export const ACK_WAIT_MS = 10_000;

/** Each is looked for in all source files, so that it is still found after its file has moved. */
const CHANGED_LIMITS = [
  ["  open: 8,", "  open: 2,"],
  ["openIfNotReopenable: 256", "openIfNotReopenable: 2"],
  ["remembered: 1000", "remembered: 3"],
  ["openPerThread: 100", `openPerThread: ${OPEN_PER_THREAD}`],
  ["peerWaitMs: 45_000", "peerWaitMs: 300"],
  ["retryMs: 2000,", "retryMs: 200,"],
  ["ack_wait: 60 * SECOND_NS", `ack_wait: ${ACK_WAIT_MS / 1000} * SECOND_NS`],
  ["ackWaitMs: 60_000", `ackWaitMs: ${ACK_WAIT_MS}`],
  // Every CLI command of every history connects as the same actor, and a local space has no setting for these.
  ["actor: { burst: 30, perMinute: 30 }", "actor: { burst: 10_000, perMinute: 10_000 }"],
  ["owner: { burst: 600, perMinute: 600 }", "owner: { burst: 10_000, perMinute: 10_000 }"],
];

/** The copy is removed after the current test. */
export async function buildVersion() {
  const root = await copyWorkingTree();
  changeLimits(root);
  await execa(process.execPath, [join(root, "scripts", "build.ts"), "--js-only"]);
  const entry = (name: string) => join(root, "exports", "source", `${name}.ts`);
  const holderSource = join(root, "holder.ts");
  writeFileSync(
    holderSource,
    `import * as sdk from ${JSON.stringify(entry("client"))};
    import { runHolder } from ${JSON.stringify(join(import.meta.dirname, "program.ts"))};
    await runHolder(sdk, process.argv[2]);`,
  );
  return {
    root,
    program: join(root, "dist", "cli", "main.js"),
    cliModule: join(root, "cli", "run.ts"),
    holderProgram: await bundledChild(holderSource),
    sdk: {
      ...(await import(entry("client"))),
      ...(await import(entry("agents"))),
      ...(await import(entry("signed-in"))),
    },
  };
}

async function copyWorkingTree(): Promise<string> {
  const root = scratchDirectory();
  const { stdout } = await execa({ cwd: CHECKOUT.root })`git ls-files --cached --others --exclude-standard`;
  for (const path of stdout.split("\n")) {
    const source = join(CHECKOUT.root, path);
    if (!path.startsWith("test/") && existsSync(source)) cpSync(source, join(root, path));
  }
  symlinkSync(join(CHECKOUT.root, "node_modules"), join(root, "node_modules"));
  return root;
}

function changeLimits(root: string): void {
  const files = globSync(join(root, "{shared,services}", "**", "*.ts"));
  for (const [limit, changed] of CHANGED_LIMITS) {
    const found = files.filter((file) => readFileSync(file, "utf8").includes(limit));
    if (found.length !== 1) throw new Error(`${found.length} source files have "${limit}", instead of one`);
    writeFileSync(found[0], readFileSync(found[0], "utf8").replace(limit, changed));
  }
}
