/** Runs Git and commands with their worktree's environment, and in its sandbox if it has one. */
import { mkdtempSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { sandboxError } from "../../../shared/agents/sandbox/bubblewrap.ts";
import { upwards } from "../../setup/files.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { type Confinable, confine } from "../../../services/manager/sandbox/confine.ts";
import type { Sandbox, SandboxPlace } from "../../../services/manager/sandbox/place.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import { openProxy } from "../../../services/manager/sandbox/proxy.ts";
import { withShellsGit } from "./environment.ts";
import type { RunProcess } from "./processes.ts";
import { withVariables, worktreeEnvironment } from "../worktrees/environment.ts";
import type { CheckoutOwner, Preparation, WorktreeRecord, WorktreeRecords } from "../worktrees/records.ts";

const MAX_STARTS = 5;

/** A temporary checkout of a worktree's commits. */
export type Copy = Pick<WorktreeRecord, "repository" | "path" | "sandbox" | "shell" | "resources" | "untrusted"> &
  CheckoutOwner &
  Preparation;

/** Every process in a worktree whose record has `sandbox`, or in one of the `copies`, is confined. */
export function withSandboxes(
  run: RunProcess,
  place: SandboxPlace,
  records: Pick<WorktreeRecords, "get">,
  copies: ReadonlySet<Copy>,
): RunProcess {
  return async (given) => {
    const directories = upwards(resolve(given.cwd)).toReversed();
    const around = [
      ...directories.flatMap((directory) => records.get(directory) ?? []),
      ...[...copies].filter(({ path }) => isWithin(path, given.cwd)),
    ];
    const [worktree] = around;
    const own = given.kind === "git" ? withShellsGit(given.env, worktree?.shell) : given.env;
    const env = worktree === undefined ? own : worktreeEnvironment(own, worktree);
    const request = { ...given, env: withVariables(env, given.variables) };
    const checkout = around.find(({ sandbox }) => sandbox !== undefined);
    const limits = checkout?.sandbox ?? request.sandbox;
    if (limits === undefined) return run(request);
    const sandbox: Sandbox = { ...place, ...limits, checkout };
    const isForeign = checkout?.untrusted !== undefined && checkout.untrusted.isAccepted !== true;
    const hosts = limits.hosts ?? (isForeign ? "public" : undefined);
    if (hosts === undefined || request.kind === "git") return runConfined(run, sandbox, request, { isForeign });
    // The data directory's path may be too long for a socket.
    const directory = mkdtempSync("/tmp/cotal-proxy-");
    const blocked = new Set<string>();
    let close: (() => void) | undefined;
    try {
      const proxy = join(directory, "net.sock");
      close = await openProxy(proxy, hosts, (host) => blocked.size < 10 && blocked.add(host));
      const result = await runConfined(run, sandbox, request, { proxy, isForeign });
      if (blocked.size > 0) result.stderr.add(Buffer.from(`\n[The sandbox blocked ${[...blocked].join(", ")}]\n`));
      return result;
    } finally {
      close?.();
      rmSync(directory, { recursive: true, force: true });
    }
  };
}

async function runConfined(
  run: RunProcess,
  sandbox: Sandbox,
  request: Parameters<RunProcess>[0],
  limits: Pick<Confinable, "proxy" | "isForeign">,
): ReturnType<RunProcess> {
  let confined = confine(sandbox, { ...request, ...limits });
  for (let attempt = 1; ; attempt += 1) {
    const { file, args, env } = confined;
    const result = await run({ ...request, file, args, env });
    // Bubblewrap's own failure must not be taken for a failed test, or for Git's answer "no".
    const failure = /^bwrap: (?!execvp|Can't chdir).*(?=\n$)/.exec(result.stderr.text())?.[0];
    if (result.exitCode !== 1 || failure === undefined) return result;
    // It cannot hide another program's socket that has just been deleted. The command has not started then.
    confined = confine(sandbox, { ...request, ...limits });
    if (attempt === MAX_STARTS || isDeepStrictEqual(confined.args, args))
      throw sandboxError(keepStart(failure, 500), "repeat the step");
  }
}
